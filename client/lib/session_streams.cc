// SPDX-License-Identifier: Apache-2.0
//
// A session's streams, one after the other, and its own thread: that pings,
// notices what is over, and comes back when a stream broke.
#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "client/lib/convert.h"
#include "client/lib/process_metadata.h"
#include "client/lib/session_core.h"
#include "src/base/features.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

constexpr uint32_t kProtocol = 1;
// gRPC shows a GOAWAY only in the channel's state, and a wait for that cannot be cancelled.
constexpr absl::Duration kGoawayPollInterval = absl::Milliseconds(500);
// If the session's thread wakes this late, the process was stalled.
constexpr absl::Duration kStallThreshold = absl::Milliseconds(250);
// A stream that reached neither of these does not reset the backoff.
constexpr absl::Duration kHealthyStreamAge = absl::Seconds(1);
constexpr uint64_t kHealthyStreamMessages = 100;

// The daemon's own ends come with a reason.
bool IsTold(const absl::Status& end) { return end.ok() || ReasonOf(end) != Reason::kUnspecified; }

// RESOURCE_EXHAUSTED is how gRPC itself drops a stream with an oversized message.
bool IsTransportError(const absl::Status& end) {
  return !IsTold(end) && !absl::IsResourceExhausted(end);
}

std::string HowItEnded(const absl::Status& end) {
  if (end.ok()) return "the daemon ended the session";
  if (IsTold(end)) return std::string(end.message());
  return absl::StrCat("the connection to the daemon ended: ", end.message());
}

// Whether the daemon's word is about the session, not about the daemon: then no other one and no
// later time brings it back.
bool IsLastWord(const absl::Status& end) {
  switch (ReasonOf(end)) {
    case Reason::kInvalidField:
    case Reason::kUnsupported:
    case Reason::kSessionNotFound:
    case Reason::kSessionExpired:
    case Reason::kSessionClosed:
    case Reason::kTakenOver:
      return true;
    default:
      return false;
  }
}

}  // namespace

void SessionCore::BeginStream(Lock lock, const DialedChannel& dialed) {
  const auto link = std::make_shared<Link>(dialed.channel, static_cast<Link::Listener*>(this));
  const std::shared_ptr<Link> earlier = std::exchange(link_, link);
  link_ended_ = false;
  messages_ = 0;
  state_ = State::kOpening;
  open_sent_ = clock_.Now();
  v1::SessionRequest first = FirstMessage(open_sent_);
  lock.unlock();
  if (absl::c_linear_search(first.open().features(), kResumeFeature)) {
    if (auto process = DescribeProcess(dialed.address)) {
      *first.mutable_open()->mutable_process() = *std::move(process);
    }
  }
  link->Start(std::move(first));
}

v1::SessionRequest SessionCore::FirstMessage(BootTime now) {
  v1::SessionRequest first;
  v1::SessionOpen& open = *first.mutable_open();
  open.set_protocol(kProtocol);
  open.set_client_name(options_.client_name);
  *open.mutable_ttl() = ToMessage(options_.ttl);
  if (has_grace()) {
    *open.mutable_reconnect_grace() = ToMessage(options_.reconnect_grace);
  } else if (options_.reconnect) {
    open.add_features(kDetachFeature);
    if (!options_.release_on_disconnect) open.add_features(kResumeFeature);
  }
  if (!book_.has_value()) return first;
  // Only a daemon that does not know the feature uses this, and it needs one to resume.
  if (!has_grace()) *open.mutable_reconnect_grace() = ToMessage(limits::kMinTtl);
  open.mutable_resume()->set_session_id(opened_.session_id());
  open.mutable_resume()->set_resume_secret(settings_.resume_secret);
  open.mutable_resume()->set_store_id(settings_.store_id);
  for (v1::KnownHold& known : book_->Known(now)) {
    if (closing_) known.clear_valid();  // an earlier `close` may have released it
    open.mutable_resume()->add_holds()->Swap(&known);
  }
  for (v1::SessionCommand& command : commands_.SendAgain(now)) {
    first.add_commands()->Swap(&command);
  }
  return first;
}

void SessionCore::OnLinkEnd(const absl::Status& end) {
  Lock lock(mutex_);
  const BootTime now = clock_.Now();
  const bool dropped = state_ == State::kAway;  // by this side
  const bool is_final = !dropped && (IsLastWord(end) || (closing_ && end.ok()));
  if (is_final || closed_ || !CanResume(now)) {
    End(end);
  } else {
    if (connected() && settings_.direct && IsTransportError(end)) {
      book_->ExtendToLeases(now);
      attempt_.same_address = true;
    }
    NoteAway(now);
  }
  Tell(std::move(lock));
  lock = Lock(mutex_);
  // Last: the destructor waits for it.
  link_ended_ = true;
  timer_.Wake();
  changed_.notify_all();
}

void SessionCore::NoteAway(BootTime now) {
  book_->Advance(now);
  if (connected() && !book_->session_over() && !IsIdle(now)) {
    events_.push_back({.kind = SessionEvent::Kind::kAway,
                       .hold_id = book_->FirstToEnd(),
                       .limit = book_->NextDeadline() - now});
  }
  if (connected() &&
      (now - open_sent_ >= kHealthyStreamAge || messages_ >= kHealthyStreamMessages)) {
    backoff_.Reset();
    next_try_ = now;
  } else if (state_ != State::kAway) {
    next_try_ = now + backoff_.Next();
  }
  state_ = State::kAway;
  pings_.clear();
}

void SessionCore::End(const absl::Status& why) {
  state_ = State::kOver;
  end_ = why;
  commands_.FinishPosted();
  if (!book_.has_value() || closing_) return;
  // Also where only the connection broke: a daemon that lives takes that for this program's end.
  book_->OnSessionEnd(HowItEnded(end_), IsTold(end_));
  events_.push_back({.kind = SessionEvent::Kind::kEnded, .hold_id = {}, .limit = {}});
}

void SessionCore::WatchTheClock() {
  for (;;) {
    Lock lock(mutex_);
    if (closed_) return;
    const BootTime now = clock_.Now();
    if (now - kStallThreshold > next_look_) stall_end_ = now;
    book_->Advance(now);
    for (std::string& id : book_->TakeNearMaxHold(now)) {
      events_.push_back({.kind = SessionEvent::Kind::kNearMaxHold,
                         .hold_id = std::move(id),
                         .limit = settings_.default_max_hold});
    }
    const bool is_free = state_ == State::kAway && link_ended_;
    if (is_free && book_->session_over()) {
      End(absl::UnavailableError("no daemon resumed the session in time"));
    } else if (is_free && !has_grace() && IsIdle(now)) {
      End(absl::UnavailableError("the connection to the daemon ended"));
    } else if (is_free && next_try_ <= now) {
      const ResumeAttempt attempt = std::exchange(attempt_, {.failures = attempt_.failures + 1});
      Tell(std::move(lock));
      ComeBack(attempt);
      continue;
    }
    const bool stuck = ShouldLeave(now);
    if (stuck) NoteAway(now);
    PingIfDue(now);
    const BootTime next = NextLook(now);
    next_look_ = next;
    const std::shared_ptr<Link> link = link_;
    Tell(std::move(lock));
    stuck ? link->BreakOff() : link->Flush();
    timer_.WaitUntil(next);
  }
}

void SessionCore::ComeBack(ResumeAttempt attempt) {
  const absl::StatusOr<DialedChannel> channel = options_.reconnect(attempt);
  Lock lock(mutex_);
  if (closed_) return;
  if (channel.ok()) return BeginStream(std::move(lock), *channel);
  next_try_ = clock_.Now() + backoff_.Next();
}

bool SessionCore::ShouldLeave(BootTime now) const {
  // An open stream still delivers `lost_ack` and `close`.
  if (book_->session_over()) return state_ == State::kOpening;
  return (StuckAt() <= now || (WatchesForGoaway() && link_->IsGoingAway())) && CanResume(now);
}

BootTime SessionCore::StuckAt() const {
  if (state_ == State::kOpening) return std::max(open_sent_, stall_end_) + options_.open_timeout;
  if (!connected() || pings_.empty()) return BootTime::Infinite();
  // When a ping is sent, two thirds of the TTL and at least a third of each lease remain.
  const absl::Duration lease = book_->ShortestLease().value_or(limits::kDefaultLease);
  absl::Duration timeout = std::max(lease / 6, absl::Seconds(1));
  if (settings_.ttl > absl::ZeroDuration()) timeout = std::min(timeout, settings_.ttl / 4);
  return std::max(pings_.begin()->second, stall_end_) + timeout;
}

// A break looks the same at first, and dropping a direct stream would forfeit the extension of its
// validity. Such a stream has no proxy, and its daemon announces a shutdown with `draining`.
bool SessionCore::WatchesForGoaway() const {
  return state_ == State::kOpen && !settings_.direct && !closing_;
}

void SessionCore::PingIfDue(BootTime now) {
  if (NextPing() <= now) Ping(now);
}

void SessionCore::Ping(BootTime now) {
  v1::SessionCommand ping;
  ping.mutable_ping();
  ping.set_request_id(commands_.NewRequestId());
  pings_[ping.request_id()] = now;
  last_ping_ = now;
  link_->Add(std::move(ping));
}

BootTime SessionCore::NextPing() const {
  if (!connected() || book_->session_over()) return BootTime::Infinite();
  return last_ping_ + std::min(options_.max_ping_interval,
                               PingInterval(settings_.ttl, book_->ShortestLease(), valid_for_));
}

BootTime SessionCore::NextLook(BootTime now) const {
  const BootTime next = std::min({book_->NextDeadline(), book_->NextMaxHoldWarning(), NextPing()});
  if (state_ == State::kAway) return link_ended_ ? std::min(next, next_try_) : next;
  if (book_->session_over() || !CanResume(now)) return next;
  return std::min({next, StuckAt(), WatchesForGoaway() ? now + kGoawayPollInterval : next});
}

}  // namespace holdfast::client
