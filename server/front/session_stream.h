// SPDX-License-Identifier: Apache-2.0
//
// One session's stream. Commands are decoded on gRPC's thread and posted a message at a time;
// whatever is ready for the client goes into one message, one write at a time, and what comes
// meanwhile into the next. So a busy stream coalesces by itself, without timers.
//
// What a client sends is read as fast as the engine takes it: where enough of its connection's
// commands wait, the next message is left as it came.
//
// What a client does not take is bounded, in bytes: over --max-unsent its stream is read no more
// and answers come without their details, until it has taken half. Its pings wait then, too: one
// that takes nothing for its ttl is silent, and its session ends as that of any silent client does,
// no earlier than its last ping and ttl. Very many streams of one connection share a bound, too.
//
// The stream reports how it ended, and the engine decides what that means (session_life.h). `close`
// is kFinished, and so is a half-close without the "resume" feature. gRPC reports a connection that
// its peer closed in the same way as one that our own keepalive gave up on. The last message tells
// them apart: within the keepalive timeout of it, it was the peer (kByClient). Behind a proxy the
// peer is not the client.
#pragma once

#include <grpcpp/support/byte_buffer.h>

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "holdfast/v1/session.pb.h"
#include "server/codec/decode.h"
#include "server/front/direct_stream.h"
#include "server/front/front.h"
#include "server/front/id_ranges.h"
#include "server/front/resume_secret.h"
#include "server/loop/engine_loop.h"
#include "server/rpc/server_call.h"

namespace holdfast::server {

class SessionStream final : public CallOver<SessionTransport>,
                            public EventSink,
                            public std::enable_shared_from_this<SessionStream> {
 public:
  // The stream lives until gRPC is done with it and the loop has let go of it.
  static void Start(const Front& front, std::unique_ptr<SessionTransport> transport);

  bool Deliver(absl::Span<engine::Event> events) override;
  void OnTaken() override;

 private:
  SessionStream(const Front& front, std::unique_ptr<SessionTransport> transport);

  // ---- Reading (session_commands.cc). One message at a time, on gRPC's threads.
  void OnReadDone(bool ok) override;
  // Whether nothing is taken from the client any more.
  bool HasEnded();
  // Takes the message at hand when the connection has room for its commands.
  void QueueMessage();
  // Has the message at hand worked off, on the bulk thread if it is large.
  void TakeWhereItBelongs();
  // Works off the message at hand and reads on.
  void TakeMessage();
  // Begins the next read, unless too much is unsent. With mutex_ held.
  void ReadOn();
  // With mutex_ held.
  void ReadOnIfDue();
  // `posted`: OnTaken() will follow.
  absl::Status OnMessage(grpc::ByteBuffer& received, bool& posted);
  absl::Status OnOpen(v1::SessionRequest& message);
  // The message's commands; what is refused is answered here. `bytes` is the message's size.
  Batch TakeCommands(v1::SessionRequest& message, const std::vector<BadCommand>& bad, size_t bytes);
  absl::Status CheckRequestId(uint64_t request_id);
  absl::StatusOr<engine::Command> ToCommand(v1::SessionCommand& command);
  // The session and, in one that can be taken up again, the owner that an acquire leaves out.
  template <typename Command>
  void NameItsOwn(Command& command) const;
  // False: nothing is under way to the engine.
  bool PostCommands(Batch batch);

  // ---- Writing and the end (session_stream.cc).
  void OnWriteDone(bool ok) override;
  void OnCancel() override;
  void OnDone() override;
  void OnOpened(const engine::SessionOpened& opened);
  void AuditRefusals(absl::Span<const engine::Event> events);
  // An answer that needs no engine.
  void Refuse(uint64_t request_id, const absl::Status& status);
  // Has the engine end the session when too much is unsent. With mutex_ held.
  void GiveUpOnSlowReader();
  void EndWith(const absl::Status& status);
  // Breaks a stream whose client would not read its end either. Called with `lock` held.
  void Cut(std::unique_lock<std::mutex>& lock);
  void PostClosed(engine::StreamEnd how);
  // What it means if the stream was cancelled or its connection closed: the one rule for that.
  engine::StreamEnd HowItBroke() const;
  // Starts what is to be done next, if nothing is under way. Called with `lock` held, lets it go.
  void Proceed(std::unique_lock<std::mutex> lock);
  // Of what is in sending_: on the bulk thread where that is much.
  void Write();
  grpc::ByteBuffer NextMessage();

  const Front& front_;
  const uint64_t channel_;
  const std::shared_ptr<Connection> connection_;
  const SharedText principal_;
  std::shared_ptr<SessionStream> self_;
  std::atomic<int64_t> last_heard_ns_;
  std::atomic<bool> cut_{false};  // our side broke the stream

  // The reading side's; handed to the loop's thread between posting OpenSession and reading on.
  grpc::ByteBuffer incoming_;
  size_t incoming_bytes_ = 0;
  BootTime received_;  // when the message at hand was noticed
  IdRanges request_ids_;
  bool open_seen_ = false;
  bool detachable_ = false;
  bool survives_breaks_ = false;
  std::shared_ptr<DirectStream> direct_;  // set under mutex_; null: not a direct connection
  bool unconfirmed_ = false;              // a resume, and no message has followed `opened`
  Batch early_;             // commands that came with `open`: posted when the session has its id
  std::string session_id_;  // empty until it is opened
  std::optional<ResumeSecret> secret_;  // of a session that can be taken up again

  // The writing side's, while writing_ says that a write is under way.
  grpc::ByteBuffer outgoing_;
  std::vector<engine::Event> sending_;
  size_t sent_ = 0;  // of sending_

  std::mutex mutex_;
  // Guarded by mutex_.
  std::vector<engine::Event> pending_;
  size_t unsent_ = 0;          // in pending_ and sending_
  size_t unsent_bytes_ = 0;    // estimated, of the same and of what is being written
  size_t writing_bytes_ = 0;   // of that, in the message that is being written
  HeldBytes unsent_held_;      // unsent_bytes_, of what the connection may have
  bool read_pending_ = false;  // a read is due when enough was taken
  bool cutting_ = false;       // not to be finished meanwhile
  size_t in_flight_ = 0;       // commands that the engine has not answered
  bool writing_ = false;
  bool finished_ = false;
  bool closed_ = false;              // ChannelClosed was posted
  bool slow_ = false;                // SlowReader was posted
  std::optional<absl::Status> end_;  // finish with it when everything before it is written
};

// The `opened` event.
void OpenedToMessage(const Front& front, const engine::SessionOpened& opened,
                     v1::SessionOpened& to);

}  // namespace holdfast::server
