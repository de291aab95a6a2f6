// SPDX-License-Identifier: Apache-2.0
//
// The machinery of a session: its streams, one at a time (link.h), callers that
// wait for answers, and a thread that pings, watches the clock, and comes back
// when a stream broke. What it knows is in books: holds, and commands that had
// no answer yet.
#pragma once

#include <condition_variable>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/statusor.h"
#include "client/lib/backoff.h"
#include "client/lib/boot_timer.h"
#include "client/lib/command_book.h"
#include "client/lib/hold_book.h"
#include "client/lib/link.h"
#include "client/lib/session.h"

namespace holdfast::client {

v1::SessionCommand ReleaseOf(const v1::KnownHold& hold);

class SessionCore final : private Link::Listener {
 public:
  explicit SessionCore(SessionOptions options);
  ~SessionCore() override { Close(); }

  // Ends the session in bounded time, even if gRPC keeps its stream. One thread at a time.
  void Close();

  // Begins the first stream and waits for `opened`.
  absl::Status Open(const std::shared_ptr<grpc::Channel>& channel);

  // Sends a command and waits for its reply at most `span`. Where none came: UNAVAILABLE, and an
  // acquire is taken back.
  absl::StatusOr<v1::SessionReply> Call(v1::SessionCommand command, absl::Duration span,
                                        const std::stop_token& stop = {});
  void PostRelease(const std::string& hold_id, bool undo, CommandBook::Done done);
  void PostLostAck(const std::string& hold_id);

  std::optional<v1::KnownHold> KnownAs(const std::string& hold_id);
  bool IsHeld(const std::string& hold_id);
  BootTime ValidUntil(const std::string& hold_id);
  std::optional<Loss> LossOf(const std::string& hold_id);
  bool IsExpired(const std::string& hold_id);
  bool IsMoving();
  bool NeedsCloseAtExit();
  bool HasAbandoned(const std::string& owner, const std::string& key);

  // From a successful Open on.
  const v1::SessionOpened& opened() const { return opened_; }
  absl::Status end_status();
  const SessionOptions& options() const { return options_; }
  bool has_grace() const { return options_.reconnect_grace > absl::ZeroDuration(); }

 private:
  using Lock = std::unique_lock<std::mutex>;
  enum class State {
    kAway,     // there is no stream, or it is about to end
    kOpening,  // the daemon has not answered `open`
    kOpen,
    kDetaching,  // `detach` was sent: new commands wait for the next daemon
    kOver,       // for good
  };
  // From the latest `opened`.
  struct Settings {
    bool survives_break = false;  // `detached` sets it too
    bool can_detach = false;
    bool direct = false;
    absl::Duration ttl;
    absl::Duration default_max_hold;
    std::string resume_secret;
    std::string store_id;
  };

  // Each has its own condition variable, so that a reply wakes one of a thousand callers.
  struct Waiter {
    const std::function<bool()>* is_over = nullptr;
    std::condition_variable wake;
  };

  // These need the lock.
  bool CanResume(BootTime now) const {
    return settings_.survives_break && book_->KnownCount(now) <= limits::kMaxHoldsToResume;
  }
  bool IsIdle(BootTime now) const { return commands_.empty() && book_->KnownCount(now) == 0; }
  bool connected() const { return state_ == State::kOpen || state_ == State::kDetaching; }
  bool moving() const {
    return state_ != State::kOpen && state_ != State::kOver && !book_->session_over();
  }

  // ---- Callers (session_core.cc)
  // Undoes grants with a minimum hold that nobody will receive, and then delivers `close`, resuming
  // for that if necessary.
  void CloseAtDaemon(Lock& lock);
  void SendClose(BootTime now);
  // Whether an acquire must wait for room.
  bool IsFull() const;
  // Until `is_over`, or until this process has been waiting for `span`.
  void WaitPatiently(Lock& lock, absl::Duration span, const std::function<bool()>& is_over);
  std::vector<std::shared_ptr<Waiter>> ReadyWaiters() const;
  void WakeWaiters();
  absl::Status WhyOver() const;
  absl::Status WhyNoReply(const std::stop_token& stop, absl::Duration waited) const;
  void Cancel(uint64_t request_id);
  // Adds the new commands to the link's next message, if the session is open.
  void QueueNew();
  // These let go of the lock: sends what is queued; tells the listener what happened.
  void Flush(Lock lock);
  void Tell(Lock lock);

  // ---- What the daemon says (session_reactions.cc)
  void OnMessage(v1::SessionResponse& message) override;
  void OnEvent(v1::SessionEvent& event, BootTime now);
  void OnDraining(const v1::Draining& draining, BootTime now);
  void OnDetached(BootTime now);
  void OnOpened(v1::SessionOpened& opened, BootTime now);
  void OnReply(v1::SessionReply& reply, BootTime now);
  // Null: the hold is not known.
  CommandBook::Entry* GiveBack(const std::string& hold_id, bool undo, BootTime now);
  void OnPostedRelease(const CommandBook::Entry& entry, const v1::SessionReply& reply,
                       BootTime now);
  // Wakes the session's thread if the grant's deadline or lease needs it earlier than planned.
  void LookInTimeFor(const v1::Grant& grant, BootTime now);
  void OnPong(const v1::Pong& pong, BootTime now);

  // ---- Streams, and the session's own thread (session_streams.cc)
  // Lets go of the lock.
  void BeginStream(Lock lock, const DialedChannel& dialed);
  v1::SessionRequest FirstMessage(BootTime now);
  void OnLinkEnd(const absl::Status& end) override;
  // The stream is over or about to be, and the next one has to wait a little.
  void NoteAway(BootTime now);
  // Of the session.
  void End(const absl::Status& why);
  void WatchTheClock();
  void ComeBack(ResumeAttempt attempt);
  // Whether to drop the stream for a new one.
  bool ShouldLeave(BootTime now) const;
  // When the daemon counts as silent.
  BootTime StuckAt() const;
  bool WatchesForGoaway() const;
  void PingIfDue(BootTime now);
  void Ping(BootTime now);
  BootTime NextPing() const;
  BootTime NextLook(BootTime now) const;

  const SessionOptions options_;
  const MachineClock clock_;
  BootTimer timer_;
  std::thread watcher_;
  v1::SessionOpened opened_;  // written once, before Open returns

  std::mutex close_mutex_;  // held throughout Close, and taken before mutex_
  std::mutex mutex_;
  std::condition_variable changed_;  // who waits: Close
  // Guarded by mutex_.
  std::list<std::shared_ptr<Waiter>> waiters_;  // Tell may notify one that has just left
  State state_ = State::kAway;
  Settings settings_;
  std::shared_ptr<Link> link_;  // also after its end, until the next one
  bool link_ended_ = true;      // it will call no more
  bool settling_ = false;       // Close has begun: nobody gets a grant with a minimum hold
  bool closing_ = false;        // no new commands; each stream gets `close`
  bool closed_ = false;         // no new streams
  BootTime close_sent_;
  absl::Status end_;
  BootTime open_sent_;
  uint64_t messages_ = 0;  // received on this stream
  ResumeAttempt attempt_;  // the next one
  BootTime stall_end_;     // of this process's last stall
  Backoff backoff_;
  BootTime next_try_;
  BootTime last_ping_;
  BootTime next_look_ = BootTime::Infinite();  // what the session's thread waits for
  std::optional<absl::Duration> valid_for_;    // what the last pong said
  CommandBook commands_;
  // The requests whose callers have a reply and have yet to run. The last of these callers sends
  // what the others have asked for since, so that they share one message.
  std::set<uint64_t> unread_;
  std::map<uint64_t, BootTime> pings_;  // without an answer, on this stream
  std::optional<HoldBook> book_;        // from the first `opened` on
  std::vector<SessionEvent> events_;    // for the listener
};

}  // namespace holdfast::client
