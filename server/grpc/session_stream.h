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
// The protocol itself is in the Handshake, which this class drives.
#pragma once

#include <grpcpp/support/byte_buffer.h>

#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "holdfast/v1/session.pb.h"
#include "server/front/direct_stream.h"
#include "server/front/front.h"
#include "server/grpc/call_status.h"
#include "server/grpc/connections.h"
#include "server/loop/engine_loop.h"
#include "server/rpc/server_call.h"
#include "server/session/handshake.h"

namespace holdfast::server {

class SessionStream final : public CallOver<SessionTransport>,
                            public EventSink,
                            private HandshakeHost,
                            public std::enable_shared_from_this<SessionStream> {
 public:
  // The stream lives until gRPC is done with it and the loop has let go of it.
  static void Start(const Front& front, std::unique_ptr<SessionTransport> transport);

  bool Deliver(absl::Span<engine::Event> events) override;
  void OnTaken() override;

 private:
  SessionStream(const Front& front, std::unique_ptr<SessionTransport> transport);

  // ---- HandshakeHost
  IdSource& Ids() override { return *front_.ids; }
  int64_t UnixMillis() const override { return front_.wall_clock->UnixMillis(); }
  bool HasPolicy() const override { return front_.access->has_policy(); }
  std::string StoreId() const override;
  bool IsSameStore(absl::string_view store_id) const override;
  std::shared_ptr<const engine::DirectPeer> WatchProcess(const v1::ClientProcess& process) override;
  void DescribeClient(engine::OpenSession& open) override;

  // ---- The handshake's effects. With mutex_ held.
  // Queues the events and posts the commands, which carry `held`. True: OnTaken() will follow.
  bool Apply(Handshake::Effects&& effects, HeldBytes held = {}, bool tell_taken = false);
  void QueueEvents(absl::Span<engine::Event> events);
  void PostUnrefusable(std::vector<engine::Command>& commands);

  // ---- Reading. One message at a time, on gRPC's threads.
  void OnReadDone(bool ok) override;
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

  // ---- Writing and the end.
  void OnWriteDone(bool ok) override;
  void OnCancel() override;
  void OnDone() override;
  void AuditRefusals(absl::Span<const engine::Event> events);
  // Has the engine end the session when too much is unsent. With mutex_ held.
  void GiveUpOnSlowReader();
  // Breaks a stream whose client would not read its end either. Called with `lock` held.
  void Cut(std::unique_lock<std::mutex>& lock);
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

  // The reading side's.
  grpc::ByteBuffer incoming_;
  size_t incoming_bytes_ = 0;
  BootTime received_;  // when the message at hand was noticed

  // The writing side's, while writing_ says that a write is under way.
  grpc::ByteBuffer outgoing_;
  std::vector<engine::Event> sending_;
  size_t sent_ = 0;  // of sending_

  std::mutex mutex_;
  // Guarded by mutex_.
  Handshake handshake_;                   // but see Decode and Encode
  std::shared_ptr<DirectStream> direct_;  // null: not a direct connection
  HeldBytes early_held_;                  // for the commands that wait in the handshake
  bool has_sink_ = false;                 // the loop knows where to deliver
  std::vector<engine::Event> pending_;
  size_t unsent_ = 0;          // in pending_ and sending_
  size_t unsent_bytes_ = 0;    // estimated, of the same and of what is being written
  size_t writing_bytes_ = 0;   // of that, in the message that is being written
  HeldBytes unsent_held_;      // unsent_bytes_, of what the connection may have
  bool read_pending_ = false;  // a read is due when enough was taken
  bool cutting_ = false;       // not to be finished meanwhile
  bool writing_ = false;
  bool finished_ = false;
  bool slow_ = false;  // SlowReader was posted
};

}  // namespace holdfast::server
