// SPDX-License-Identifier: Apache-2.0
//
// The daemon's side of one session stream, as a pure state machine. Client messages, engine events
// and the stream's end go in. Engine commands and events for the client come out.
//
//   Apply(handshake.OnRequest(handshake.Decode(message, {}, now)));
//   Apply(handshake.OnEvents(events));
//   handshake.Encode(event, *response.add_events());   // for each event in the effects
//   if (handshake.end()) ...                           // finish the stream after those events
//   Apply(handshake.OnDone(cancelled, now));
//
// The handshake reports how the stream ended, and the engine decides what that means for the
// session:
//
//   `close`                                                    kFinished
//   a half-close, without the "resume" feature                 kFinished, or as a break
//   the daemon ended or cut the stream                         kFellSilent
//   a break behind a proxy, where the peer is not the client   kFellSilent
//   a break within the keepalive timeout of the last message   kByClient
//   a later break, which our own keepalive may have caused     kTimedOut
//
// Not thread-safe, except as noted for Decode and Encode.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "holdfast/v1/session.pb.h"
#include "server/codec/bad_command.h"
#include "server/session/command_decoder.h"
#include "server/session/resume_secret.h"
#include "src/base/clock.h"
#include "src/base/ids.h"
#include "src/engine/api/commands.h"

namespace holdfast::server {

// The same for all streams of a daemon.
struct HandshakeOptions {
  std::string daemon_id;  // new at each start
  SharedText default_namespace;
  absl::Duration max_lease;
  absl::Duration default_max_hold;  // infinite: none
  bool behind_proxy = false;
};

// Who opened the stream.
struct StreamCaller {
  uint64_t channel = 0;
  uint64_t connection = 0;
  SharedText principal;   // as the engine knows it
  SharedText identity;    // the policy's name for the caller; empty without a policy
  SharedText credential;  // as in engine::CommandHead
};

// What a handshake needs from outside. Only `open` and `opened` use it.
class HandshakeHost {
 public:
  virtual ~HandshakeHost() = default;

  virtual IdSource& Ids() = 0;
  virtual int64_t UnixMillis() const = 0;
  virtual bool HasPolicy() const = 0;
  // SessionOpened.store_id, and whether another daemon's id names the same store.
  virtual std::string StoreId() const = 0;
  virtual bool IsSameStore(absl::string_view store_id) const = 0;
  // Null unless the connection leads directly to that process.
  virtual std::shared_ptr<const engine::DirectPeer> WatchProcess(const v1::ClientProcess&) = 0;
  // Sets `peer` and `client`.
  virtual void DescribeClient(engine::OpenSession& open) = 0;
};

class Handshake {
 public:
  // A decoded message.
  struct Request {
    absl::Status status;  // an error ends the stream
    BootTime received;
    v1::SessionRequest* message = nullptr;
    DecodedCommands decoded;
  };

  // What the driver must do, in the order of the fields.
  struct Effects {
    // For the client.
    std::vector<engine::Event> events;
    absl::Span<engine::Event> forwarded;  // a part of the argument of OnEvents
    // Set if the engine has ended the stream, even if end() already had another status.
    std::optional<absl::Status> engine_end;

    // For the engine. A full queue may refuse `commands` (see OnQueueFull), but not the others.
    std::vector<engine::Command> before;
    Commands commands;
    RequestIds awaited;  // of `commands`
    std::vector<engine::Command> after;
  };

  // `options` and `host` outlive the handshake.
  Handshake(const HandshakeOptions* options, HandshakeHost* host, StreamCaller caller,
            BootTime now);

  // A message has arrived. The driver may queue it for a while before Decode.
  void NoteHeard(BootTime now) { last_heard_ = now; }
  // The expensive half of handling a message. It may run concurrently with any method but
  // OnRequest, so a large message needs no lock. `message` must live until OnRequest returns.
  Request Decode(v1::SessionRequest& message, absl::Span<const BadCommand> bad, BootTime received);
  Effects OnRequest(Request&& request);

  // Takes the engine's events for this channel. It may move them.
  Effects OnEvents(absl::Span<engine::Event> events);
  // The engine's queue has refused Effects::commands.
  Effects OnQueueFull(const RequestIds& awaited, const absl::Status& status);

  // No more messages will arrive: a half-close, or a break that OnCancel will report.
  Effects OnReadEnd(BootTime now);
  // The client has cancelled the stream, or its connection has closed.
  Effects OnCancel(BootTime now);
  // The last input. `cancelled`: the status of end() was not sent.
  Effects OnDone(bool cancelled, BootTime now);
  // Ends the stream with `status`, unless it already has one.
  Effects End(absl::Status status);
  // The driver is about to cancel the stream, which then says nothing about the client.
  void NoteCut() { cut_ = true; }

  // Converts an event from Effects. It may run concurrently with any other method.
  void Encode(const engine::Event& event, v1::SessionEvent& to) const;

  // While true, the engine has not responded to `open`, and Decode must not be called.
  bool is_opening() const { return state_ == State::kOpening; }
  // Once set, the driver reads no more, and finishes the stream after the events that it has.
  const std::optional<absl::Status>& end() const { return end_; }
  // Whether the effects so far have included engine::ChannelClosed.
  bool channel_closed() const { return channel_closed_; }
  bool was_cut() const { return cut_; }
  // Empty until the session is open.
  const SharedText& session_id() const { return session_id_; }

 private:
  enum class State : uint8_t {
    kNew,          // waits for `open` or `probe`
    kProbed,       // waits for `open`
    kOpening,      // waits for the engine's SessionOpened
    kUnconfirmed,  // resumed, and no message has followed `opened`
    kOpen,
  };

  absl::Status CheckPosition(const v1::SessionRequest& message) const;
  void LimitInFlight(DecodedCommands& decoded);
  absl::Status Open(v1::SessionOpen& message, BootTime received, Effects& effects);
  absl::StatusOr<ResumeSecret> SecretOf(const v1::SessionResume& resume) const;
  void RestrictReclaims(absl::string_view store_id, engine::OpenSession& open) const;
  void OnOpened(engine::Event&& opened, Effects& effects);
  void EncodeOpened(const engine::SessionOpened& opened, v1::SessionOpened& to) const;
  void EndWith(absl::Status status, Effects& effects);
  void CloseChannel(engine::StreamEnd how, Effects& effects);
  engine::StreamEnd HowItBroke(BootTime now) const;

  const HandshakeOptions& options_;
  HandshakeHost& host_;
  const StreamCaller caller_;
  CommandDecoder decoder_;

  State state_ = State::kNew;
  BootTime last_heard_;
  size_t in_flight_ = 0;  // commands without a reply
  bool cut_ = false;
  bool channel_closed_ = false;
  std::optional<absl::Status> end_;

  // Set by `open`.
  std::optional<ResumeSecret> secret_;  // unset: the session cannot be resumed
  bool resumes_ = false;
  bool detachable_ = false;
  bool survives_breaks_ = false;
  bool ends_with_stream_ = false;
  bool reports_health_ = false;
  bool releases_at_exit_ = false;
  bool direct_ = false;
  SharedText session_id_;

  // The commands that came with `open` need the session's id, and `opened` must be the client's
  // first event of the session, apart from `health`. Both wait here until then.
  struct Early {
    Commands commands;
    RequestIds awaited;
    std::vector<engine::Event> events;
  };
  std::unique_ptr<Early> early_;  // only in kOpening
};

}  // namespace holdfast::server
