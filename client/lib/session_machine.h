// SPDX-License-Identifier: Apache-2.0
//
// The client's side of the session protocol (docs/internals/protocol.md), as a state machine.
// Commands, messages, the ends of streams and the time go in. Effects for the network
// (stream_effects.h) and events for the application come out. SessionDriver runs it on gRPC, and
// the simulator on simulated links.
//
//   SessionMachine machine(options, random);
//   machine.OnConnected(kFirstStream, process, now);
//   // After each input:
//   for (StreamEffect& effect : machine.TakeEffects(now)) CarryOut(effect);
//   for (SessionEvent& event : machine.TakeEvents()) Notify(event);
//   if (machine.has_opened()) CallTickAt(machine.next_tick());
//
// It has no socket, thread, clock or random source. The time never goes back. Not thread-safe.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "client/lib/command_book.h"
#include "client/lib/daemon_selector.h"
#include "client/lib/hold_book.h"
#include "client/lib/session.h"
#include "client/lib/stream_effects.h"

namespace holdfast::client {

v1::SessionCommand ReleaseOf(const v1::KnownHold& hold);

class SessionMachine {
 public:
  // SessionOptions documents the fields that it shares.
  struct Options {
    std::string client_name;
    absl::Duration ttl = limits::kDefaultTtl;
    absl::Duration max_ping_interval = absl::InfiniteDuration();
    absl::Duration stop_time;
    absl::Duration open_timeout = absl::Seconds(5);
    absl::Duration patience = absl::Seconds(10);
    absl::Duration reconnect_grace;
    bool release_on_disconnect = false;
    bool release_at_exit = false;
    std::optional<absl::Duration> away_timeout;
    absl::Duration failover_time = absl::ZeroDuration();
    // Begins each command_id, and must differ from that of every other session. Empty: the driver
    // cannot start further streams, so the session ends with its first.
    std::string command_id_prefix;
  };

  // A command that awaits its reply, which arrives in `reply`. It is valid until TakeReply or
  // Abandon.
  using Pending = CommandBook::Entry;

  SessionMachine(Options options, const Backoff::Random& random);
  SessionMachine(const SessionMachine&) = delete;
  SessionMachine& operator=(const SessionMachine&) = delete;

  // ---- Input from the network and the clock. Input for a dropped stream is ignored.

  // The stream can take its first message. `process` describes this process as the stream's daemon
  // would see it, if that is known.
  void OnConnected(StreamId stream, std::optional<v1::ClientProcess> process, BootTime now);
  void OnMessage(StreamId stream, v1::SessionResponse& message, BootTime now);
  // The stream's connection takes no new calls.
  void OnGoaway(StreamId stream, BootTime now);
  // `status` has a Reason only if a daemon ended the stream.
  void OnStreamEnd(StreamId stream, const absl::Status& status, BootTime now);
  // Due at next_tick(), and harmless earlier. A late call means that the process was stalled.
  void Tick(BootTime now);

  // ---- Input from the application. These and Tick need has_opened(), except for Close.

  // Why the session does not accept this command now, or OK.
  absl::Status Admit(const v1::SessionCommand& command, BootTime now) const;
  // The command is sent with the next TakeEffects, and again after each resume.
  const Pending& Submit(v1::SessionCommand command, BootTime now);
  v1::SessionReply TakeReply(const Pending& pending);
  // Stops waiting for a reply. An acquire is cancelled and its grant undone; any other command is
  // still delivered.
  void Abandon(const Pending& pending, BootTime now);
  // As in Session.
  void PostRelease(const std::string& hold_id, bool undo, CommandBook::Done done, BootTime now,
                   std::optional<uint32_t> exit_code = std::nullopt);
  void PostLostAck(const std::string& hold_id, BootTime now);
  // Undoes grants with a minimum hold that nobody will receive, and then delivers `close`, resuming
  // for that if necessary. The session is over() after a bounded time.
  void Close(BootTime now);

  // ---- Output

  // Also sends the commands that were submitted since the last call, so call it late to batch them.
  std::vector<StreamEffect> TakeEffects(BootTime now);
  std::vector<SessionEvent> TakeEvents();
  // Any input can move it earlier.
  BootTime next_tick() const { return next_tick_; }

  // ---- State

  bool has_opened() const { return holds_.has_value(); }
  // The first `opened`.
  const v1::SessionOpened& opened() const { return opened_; }
  // Needs has_opened(). Only its queries may be used.
  HoldBook& holds() { return *holds_; }
  const CommandBook& commands() const { return commands_; }
  StreamId stream() const { return selector_.current(); }
  uint32_t max_commands_per_message() const { return terms_.max_commands_per_message; }
  bool over() const { return state_ == State::kOver; }
  // Why it is over. OK while it lives, and after a `close`.
  const absl::Status& end_status() const { return end_status_; }
  // Whether it is valid, but has no daemon that responds.
  bool moving() const;
  // The replies that await TakeReply.
  size_t unread_replies() const { return unread_replies_; }
  // Whether an acquire must wait for room, because a resume could not repeat it.
  bool full() const;
  // Whether the driver should look for a GOAWAY on stream() now and then.
  bool watches_for_goaway() const;
  // As in Session.
  bool NeedsCloseAtExit() const;
  // Why a caller should stop waiting for the reply to a command that it began at `begun`, or OK.
  absl::Status WhyFutile(const v1::SessionCommand& command, BootTime begun, BootTime now) const;
  // Whether a break has delayed a progress heartbeat that began at `begun`. It has not failed then,
  // because the resume delivers it.
  bool DelaysFeed(BootTime begun) const;

 private:
  enum class State {
    kAway,       // there is no stream, or it has not sent `open` yet
    kOpening,    // the daemon has not answered `open`
    kOpen,       // commands flow
    kDetaching,  // `detach` was sent, and new commands wait for the next daemon
    kOver,       // final
  };
  enum class Closing {
    kNo,
    kSettling,    // grants with a minimum hold are undone, because `close` would keep that hold
    kDelivering,  // each stream gets `close`, and no new command is accepted
  };
  // From the latest `opened`.
  struct Terms {
    bool survives_break = false;  // `detached` sets it too
    bool can_detach = false;
    bool direct = false;
    absl::Duration ttl;
    absl::Duration default_max_hold;
    uint32_t max_commands_per_message = limits::kMaxCommandsPerMessage;
    std::string resume_secret;
    std::string store_id;
  };
  // What is known of the current stream. Each `open` starts it afresh.
  struct Stream {
    BootTime open_sent;
    uint64_t messages = 0;
    BootTime last_progress;   // before `opened`: the last `health`, or else `open`
    bool going_away = false;  // also if it cannot move and a better daemon was found
    bool impaired = false;
    bool silent = false;                 // the application was told so
    std::map<uint64_t, BootTime> pings;  // unanswered, by request id
    BootTime last_ping;
    BootTime close_sent = BootTime::Infinite();
    std::vector<v1::SessionCommand> early_cancels;  // they wait for `opened`
  };

  bool has_grace() const { return options_.reconnect_grace > absl::ZeroDuration(); }
  bool connected() const { return state_ == State::kOpen || state_ == State::kDetaching; }
  bool CanResume(BootTime now) const;
  // Whether it can leave a working stream: it can resume, or a break would release nothing in use.
  bool CanMove(BootTime now) const;
  bool IsIdle(BootTime now) const;

  void SendOpen(BootTime now);
  void SendProbe(StreamId stream);
  // The message that the next TakeEffects sends on the current stream.
  v1::SessionRequest& Outgoing();
  void SendCommands(BootTime now, bool late = false);
  void SendPing(BootTime now);
  void SendClose(BootTime now);
  // Null: the hold is not known.
  CommandBook::Entry* BeginRelease(const std::string& hold_id, bool undo, BootTime now,
                                   std::optional<uint32_t> exit_code = std::nullopt);

  void OnEvent(v1::SessionEvent& event, BootTime now);
  void OnOpened(v1::SessionOpened& opened, BootTime now);
  void OnReply(v1::SessionReply& reply, BootTime now);
  void OnGrant(const CommandBook::Entry& entry, const v1::Grant& grant, const HoldTerms& terms,
               BootTime now);
  void OnPostedRelease(const CommandBook::Entry& entry, const v1::SessionReply& reply,
                       BootTime now);
  void OnPong(const v1::Pong& pong, BootTime now);
  void OnHealth(const v1::Health& health, BootTime now);
  void OnDraining(const v1::Draining& draining, BootTime now);
  void OnDetached(BootTime now);

  // Drops the current stream, in order to resume on another.
  void Leave(BootTime now);
  // Moves to the daemon that has answered this probe, if the session can move.
  void SwitchTo(StreamId probe, BootTime now);
  // The session has lost its stream. Returns whether that stream had worked.
  bool BecomeAway(BootTime now);
  void ContinueClose(BootTime now);
  void End(const absl::Status& why, BootTime now);
  void Notify(SessionEvent::Kind kind, std::string hold_id = {}, absl::Duration limit = {});

  DaemonSelector::Situation Assess(BootTime now) const;
  // When the current stream counts as silent. `least` is the shortest time that a pong may take.
  BootTime SilentAt(BootTime now, absl::Duration least = absl::ZeroDuration()) const;
  BootTime NextPing() const;
  bool PingsForCommands() const;
  BootTime NextTick(BootTime now) const;
  void TickBy(BootTime time, BootTime now);

  const Options options_;
  std::vector<StreamEffect> effects_;
  std::vector<SessionEvent> events_;
  DaemonSelector selector_;
  CommandBook commands_;
  std::optional<HoldBook> holds_;  // from the first `opened` on
  v1::SessionOpened opened_;
  BootTime first_opened_;
  BootTime failover_end_;  // after its last open stream fell silent or ended
  Terms terms_;
  Stream stream_;
  State state_ = State::kAway;
  absl::Status end_status_;
  Closing closing_ = Closing::kNo;
  BootTime close_begun_;
  BootTime close_limit_;  // of the current phase
  size_t unread_replies_ = 0;
  std::optional<absl::Duration> valid_for_;  // from the last pong
  BootTime next_tick_ = BootTime::Infinite();
  BootTime stall_end_;  // of this process's last stall
};

}  // namespace holdfast::client
