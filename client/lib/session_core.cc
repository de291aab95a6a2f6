// SPDX-License-Identifier: Apache-2.0
//
// The side of those who call.
#include "client/lib/session_core.h"

#include <algorithm>
#include <chrono>
#include <random>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/lib/convert.h"
#include "client/lib/transport_failure.h"
#include "src/base/durations.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

// Patience is for a daemon that does not answer. A process that stood still itself (Ctrl-Z, a
// machine under a hypervisor) did not wait: its answer may lie unread. So waits go in steps, and
// none counts for more than twice what it should have taken.
constexpr absl::Duration kPatienceStep = absl::Milliseconds(250);
// How long the end of a session waits for the daemon's consent before it just hangs up.
constexpr absl::Duration kCloseLimit = absl::Seconds(1);
// Enough to resume at a daemon that is running.
constexpr absl::Duration kQuickResume = absl::Seconds(1);

std::chrono::nanoseconds Chrono(absl::Duration duration) {
  return std::chrono::nanoseconds(absl::ToInt64Nanoseconds(duration));
}

absl::Status NoAnswer(absl::string_view what, absl::Duration after) {
  return NoResponseError(
      absl::StrCat("the daemon did not respond to ", what, " within ", DurationText(after)));
}

absl::Status BeingClosed() { return Fail(Reason::kCancelled, "", "the session is being closed"); }

// For command_ids: an owner's other sessions must not have the same.
std::string RandomPrefix() {
  std::random_device random;
  std::string prefix;
  for (int i = 0; i < 4; ++i) absl::StrAppendFormat(&prefix, "%08x", random());
  return prefix + "-";
}

}  // namespace

v1::SessionCommand ReleaseOf(const v1::KnownHold& hold) {
  v1::SessionCommand command;
  v1::ReleaseRequest& release = *command.mutable_release();
  release.set_namespace_(hold.namespace_());
  release.set_key(hold.key());
  release.set_owner(hold.owner());
  release.set_hold_id(hold.hold_id());
  return command;
}

SessionCore::SessionCore(SessionOptions options)
    : options_(std::move(options)), commands_(options_.reconnect ? RandomPrefix() : "") {}

absl::Status SessionCore::Open(const std::shared_ptr<grpc::Channel>& channel) {
  BeginStream(Lock(mutex_), {channel, options_.address});
  Lock lock(mutex_);
  WaitPatiently(lock, options_.open_timeout,
                [&] { return book_.has_value() || state_ == State::kOver; });
  if (!book_.has_value()) {
    if (state_ != State::kOver)
      return NoAnswer("the request to open a session", options_.open_timeout);
    return end_.ok() ? absl::UnavailableError("the daemon ended the session at once") : end_;
  }
  watcher_ = std::thread([this] { WatchTheClock(); });
  return absl::OkStatus();
}

void SessionCore::CloseAtDaemon(Lock& lock) {
  settling_ = true;
  WakeWaiters();
  const absl::Duration away_timeout = options_.away_timeout.value_or(kQuickResume);
  const BootTime begun = clock_.Now();
  const auto is_futile = [&] {
    const BootTime now = clock_.Now();
    if (!moving() || IsIdle(now)) return true;
    // A mere waiter has a grant only if its response was lost.
    const bool holds = book_->KnownCount(now) > 0 || commands_.OwesUndo();
    return now >= begun + (holds ? away_timeout : std::min(away_timeout, kQuickResume));
  };
  WaitPatiently(lock, std::max(options_.patience, away_timeout), [&] {
    if (state_ != State::kOpen) return is_futile();
    return book_->session_over() || !(commands_.OwesUndo() || commands_.IsRecovering());
  });
  closing_ = true;
  if (connected()) {
    SendClose(clock_.Now());
    Flush(std::move(lock));
    lock = Lock(mutex_);
  }
  WaitPatiently(lock, away_timeout + kCloseLimit, [&] {
    return connected() ? clock_.Now() >= close_sent_ + kCloseLimit : is_futile();
  });
}

void SessionCore::SendClose(BootTime now) {
  QueueNew();
  link_->CloseSession();
  close_sent_ = now;
}

void SessionCore::Close() {
  const Lock one_at_a_time(close_mutex_);
  Lock lock(mutex_);
  if (book_.has_value() && !closing_) CloseAtDaemon(lock);
  closing_ = closed_ = true;
  timer_.Wake();
  lock.unlock();
  if (watcher_.joinable()) watcher_.join();
  if (link_ == nullptr) return;
  lock.lock();
  if (!link_ended_) {
    lock.unlock();
    link_->BreakOff();
    lock.lock();
    changed_.wait_for(lock, Chrono(kCloseLimit), [&] { return link_ended_; });
  }
  if (!link_ended_) {
    lock.unlock();
    Link::Abandon(link_);
    lock.lock();
    link_ended_ = true;
  }
  if (state_ != State::kOver) End(absl::OkStatus());
  WakeWaiters();
}

absl::StatusOr<v1::SessionReply> SessionCore::Call(v1::SessionCommand command, absl::Duration span,
                                                   const std::stop_token& stop) {
  // Declared before the lock: its destructor waits for a running callback.
  const std::stop_callback on_stop(stop, [this] {
    const Lock stopping(mutex_);
    WakeWaiters();
  });
  const bool is_acquire = command.has_acquire() || command.has_acquire_all();
  const bool has_min_hold = HasMinHold(command);
  const bool is_feed = command.has_feed();
  Lock lock(mutex_);
  if (state_ == State::kOver || closing_) return WhyOver();
  if (settling_ && has_min_hold) return BeingClosed();
  const absl::Duration wait =
      FromMessage(command.has_acquire() ? command.acquire().wait() : command.acquire_all().wait());
  const BootTime begun = clock_.Now();
  if (is_acquire && state_ == State::kOpen && link_->IsGoingAway()) {
    if (!CanResume(begun)) return Fail(Reason::kDraining, "", "the connection is being closed");
    timer_.Wake();
  }
  const absl::Duration away_timeout = options_.away_timeout.value_or(
      is_acquire && !has_grace() ? kQuickResume : absl::InfiniteDuration());
  const BootTime away_limit = begun + std::max(wait, away_timeout);
  const auto is_futile = [&] {
    return stop.stop_requested() || state_ == State::kOver || (settling_ && has_min_hold) ||
           (is_acquire && book_->session_over()) || (moving() && clock_.Now() >= away_limit);
  };
  // Only acquires wait for room: a release that is held back would leave its hold renewed.
  if (is_acquire && IsFull()) {
    WaitPatiently(lock, span, [&] { return !IsFull() || is_futile(); });
    if (settling_ && has_min_hold) return BeingClosed();
    if (IsFull() || is_futile()) return WhyNoReply(stop, clock_.Now() - begun);
    ShortenWait(clock_.Now() - begun, command);
  }
  if (command.has_release()) {
    command.mutable_release()->set_nested(book_->OnRelease(command.release().hold_id()));
  }
  if (command.has_lost_ack()) book_->OnLostAck(command.lost_ack().hold_id());
  CommandBook::Entry& entry = *commands_.Find(commands_.Begin(std::move(command), clock_.Now()));
  if (unread_.empty()) {
    Flush(std::move(lock));
    lock = Lock(mutex_);
  }

  WaitPatiently(lock, span, [&] { return entry.reply.has_value() || is_futile(); });
  const uint64_t id = entry.command.request_id();  // a reissue changes it
  if (entry.reply.has_value()) {
    v1::SessionReply reply = *std::move(entry.reply);
    const bool was_full = IsFull();
    commands_.Forget(id);
    if (was_full) WakeWaiters();
    unread_.erase(id);
    if (unread_.empty()) Flush(std::move(lock));
    return reply;
  }
  absl::Status why = settling_ && has_min_hold
                         ? BeingClosed()
                         : WhyNoReply(stop, std::min(span, clock_.Now() - begun));
  if (state_ == State::kOver) return why;
  QueueNew();  // an unsent command would leave a gap in the request ids
  if (commands_.GiveUp(id) && state_ != State::kAway) Cancel(id);
  // A progress heartbeat that a break has delayed has not failed: the resume delivers it.
  const bool delayed =
      is_feed && settings_.survives_break && !has_grace() && (moving() || begun <= open_sent_);
  Flush(std::move(lock));
  if (delayed) return v1::SessionReply();
  return why;
}

bool SessionCore::IsFull() const {
  return commands_.full() && (has_grace() || state_ != State::kOpen);
}

absl::Status SessionCore::WhyNoReply(const std::stop_token& stop, absl::Duration waited) const {
  if (state_ == State::kOver) return WhyOver();
  if (stop.stop_requested()) return Fail(Reason::kCancelled, "", "stop was requested");
  if (book_->session_over()) {
    return absl::UnavailableError("the session ended while the command was waiting");
  }
  return NoAnswer("a command", absl::Floor(waited, absl::Milliseconds(100)));
}

void SessionCore::PostRelease(const std::string& hold_id, bool undo, CommandBook::Done done) {
  Lock lock(mutex_);
  const bool over = state_ == State::kOver || closing_;
  CommandBook::Entry* const entry = over ? nullptr : GiveBack(hold_id, undo, clock_.Now());
  if (entry == nullptr) {
    if (done) done(absl::OkStatus());
    return;
  }
  entry->done = std::move(done);
  Flush(std::move(lock));
}

void SessionCore::PostLostAck(const std::string& hold_id) {
  Lock lock(mutex_);
  if (state_ == State::kOver || closing_) return;
  v1::SessionCommand command;
  command.mutable_lost_ack()->set_hold_id(hold_id);
  book_->OnLostAck(hold_id);
  commands_.Begin(std::move(command), clock_.Now(), /*awaited=*/false);
  Flush(std::move(lock));
}

absl::Status SessionCore::WhyOver() const {
  return end_.ok() ? absl::UnavailableError("the session has ended") : end_;
}

void SessionCore::WaitPatiently(Lock& lock, absl::Duration span,
                                const std::function<bool()>& is_over) {
  const auto waiter = std::make_shared<Waiter>();
  waiter->is_over = &is_over;
  const auto position = waiters_.insert(waiters_.end(), waiter);
  while (!is_over() && span > absl::ZeroDuration()) {
    const absl::Duration step = std::min(span, kPatienceStep);
    const BootTime start = clock_.Now();
    waiter->wake.wait_for(lock, Chrono(step));
    span -= std::min(clock_.Now() - start, 2 * step);
  }
  waiters_.erase(position);
}

std::vector<std::shared_ptr<SessionCore::Waiter>> SessionCore::ReadyWaiters() const {
  std::vector<std::shared_ptr<Waiter>> ready;
  for (const auto& waiter : waiters_) {
    if ((*waiter->is_over)()) ready.push_back(waiter);
  }
  return ready;
}

void SessionCore::WakeWaiters() {
  for (const auto& waiter : ReadyWaiters()) waiter->wake.notify_one();
}

void SessionCore::Cancel(uint64_t request_id) {
  v1::SessionCommand cancel;
  cancel.set_request_id(commands_.NewRequestId());
  cancel.mutable_cancel()->set_cancelled_request_id(request_id);
  link_->Add(std::move(cancel));
}

void SessionCore::QueueNew() {
  if (state_ != State::kOpen) return;
  for (v1::SessionCommand& command : commands_.SendNew(clock_.Now())) {
    link_->Add(std::move(command));
  }
}

void SessionCore::Flush(Lock lock) {
  QueueNew();
  const std::shared_ptr<Link> link = link_;
  lock.unlock();
  link->Flush();
}

void SessionCore::Tell(Lock lock) {
  if (book_.has_value()) {
    for (std::string& id : book_->TakeLost()) {
      events_.push_back({.kind = SessionEvent::Kind::kLost, .hold_id = std::move(id), .limit = {}});
    }
  }
  const std::vector<SessionEvent> events = std::exchange(events_, {});
  const auto ready = ReadyWaiters();
  lock.unlock();
  // A thread that is woken under the mutex blocks on it at once, and needs a second wake-up.
  for (const auto& waiter : ready) waiter->wake.notify_one();
  if (!options_.on_event) return;
  for (const SessionEvent& event : events) options_.on_event(event);
}

bool SessionCore::IsHeld(const std::string& hold_id) {
  const Lock lock(mutex_);
  return book_->IsHeld(hold_id, clock_.Now());
}

BootTime SessionCore::ValidUntil(const std::string& hold_id) {
  const Lock lock(mutex_);
  return book_->ValidUntil(hold_id, clock_.Now());
}

std::optional<Loss> SessionCore::LossOf(const std::string& hold_id) {
  const Lock lock(mutex_);
  return book_->LossOf(hold_id, clock_.Now());
}

bool SessionCore::IsExpired(const std::string& hold_id) {
  const Lock lock(mutex_);
  return book_->IsExpired(hold_id, clock_.Now());
}

bool SessionCore::IsMoving() {
  const Lock lock(mutex_);
  return moving();
}

bool SessionCore::NeedsCloseAtExit() {
  const Lock lock(mutex_);
  return state_ == State::kOpen && settings_.survives_break && !settings_.direct && !has_grace();
}

bool SessionCore::HasAbandoned(const std::string& owner, const std::string& key) {
  const Lock lock(mutex_);
  return commands_.HasAbandoned(owner, key);
}

std::optional<v1::KnownHold> SessionCore::KnownAs(const std::string& hold_id) {
  const Lock lock(mutex_);
  const v1::KnownHold* const known = book_->KnownAs(hold_id);
  return known == nullptr ? std::nullopt : std::optional(*known);
}

absl::Status SessionCore::end_status() {
  const Lock lock(mutex_);
  return end_;
}

}  // namespace holdfast::client
