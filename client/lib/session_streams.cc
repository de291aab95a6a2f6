// SPDX-License-Identifier: Apache-2.0
//
// A session's streams, one after the other, and its own thread: that pings,
// notices what is over, and comes back when a stream broke.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/lib/convert.h"
#include "client/lib/session_core.h"
#include "src/base/features.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

constexpr uint32_t kProtocol = 1;

// The daemon's own ends come with a reason.
bool IsTold(const absl::Status& end) { return end.ok() || ReasonOf(end) != Reason::kUnspecified; }

std::string HowItEnded(const absl::Status& end) {
  if (end.ok()) return "the daemon ended the session";
  if (IsTold(end)) return std::string(end.message());
  return absl::StrCat("the connection to the daemon ended: ", end.message());
}

// Whether the daemon's word is about the session, not about the daemon: then no other one and no
// later time brings it back.
bool IsLastWord(const absl::Status& end) {
  if (end.ok()) return true;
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

void SessionCore::BeginStream(Lock lock, const std::shared_ptr<grpc::Channel>& channel) {
  const auto link = std::make_shared<Link>(channel, static_cast<Link::Listener*>(this));
  const std::shared_ptr<Link> earlier = std::exchange(link_, link);
  link_ended_ = false;
  state_ = State::kOpening;
  open_sent_ = clock_.Now();
  v1::SessionRequest first = FirstMessage(open_sent_);
  lock.unlock();
  link->Start(std::move(first));
}

v1::SessionRequest SessionCore::FirstMessage(BootTime now) {
  v1::SessionRequest first;
  v1::SessionOpen& open = *first.mutable_open();
  open.set_protocol(kProtocol);
  open.set_client_name(options_.client_name);
  *open.mutable_ttl() = ToMessage(options_.ttl);
  if (has_grace()) *open.mutable_reconnect_grace() = ToMessage(options_.reconnect_grace);
  if (wants_detach()) open.add_features(kDetachFeature);
  if (!book_.has_value()) return first;
  // Only a daemon that does not know the feature uses this, and it needs one to resume.
  if (wants_detach()) *open.mutable_reconnect_grace() = ToMessage(limits::kMinTtl);
  open.mutable_resume()->set_session_id(opened_.session_id());
  open.mutable_resume()->set_resume_secret(resume_secret_);
  for (v1::KnownHold& known : book_->Known()) {
    open.mutable_resume()->add_holds()->Swap(&known);
  }
  for (v1::SessionCommand& command : commands_.SendAgain(now)) {
    first.add_commands()->Swap(&command);
  }
  return first;
}

void SessionCore::OnLinkEnd(const absl::Status& end) {
  Lock lock(mutex_);
  const bool may_return = outlives_stream() && !closing_;
  if (may_return && (state_ == State::kAway || !IsLastWord(end))) {
    NoteAway(clock_.Now());
  } else {
    End(end);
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
  if (connected() && !book_->session_over()) {
    events_.push_back({.kind = SessionEvent::Kind::kAway,
                       .hold_id = book_->FirstToEnd(),
                       .limit = book_->NextDeadline() - now});
  }
  if (state_ != State::kAway) next_try_ = now + backoff_.Next();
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
    if (closing_) return;
    const BootTime now = clock_.Now();
    book_->Advance(now);
    const bool is_free = state_ == State::kAway && link_ended_;
    if (is_free && book_->session_over()) {
      End(absl::UnavailableError("no daemon resumed the session in time"));
    } else if (is_free && next_try_ <= now) {
      lock.unlock();
      ComeBack();
      continue;
    }
    const bool stuck = IsStuck(now);
    if (stuck) NoteAway(now);
    PingIfDue(now);
    const BootTime next = NextLook();
    next_look_ = next;
    const std::shared_ptr<Link> link = link_;
    Tell(std::move(lock));
    stuck ? link->BreakOff() : link->Flush();
    timer_.WaitUntil(next);
  }
}

void SessionCore::ComeBack() {
  const absl::StatusOr<std::shared_ptr<grpc::Channel>> channel = options_.reconnect();
  Lock lock(mutex_);
  if (closing_) return;
  if (channel.ok()) return BeginStream(std::move(lock), *channel);
  next_try_ = clock_.Now() + backoff_.Next();
}

bool SessionCore::IsStuck(BootTime now) const {
  if (!outlives_stream() || state_ == State::kAway || state_ == State::kOver) return false;
  return book_->session_over() || StuckAt() <= now;
}

BootTime SessionCore::StuckAt() const {
  if (state_ == State::kOpening) return open_sent_ + options_.open_timeout;
  // By then two more were due. A machine that died says nothing, and another may have its address.
  return pings_.empty() ? BootTime::Infinite() : pings_.begin()->second + options_.ttl * 2 / 3;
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
  return last_ping_ + PingInterval(FromMessage(opened_.ttl()), book_->ShortestLease(), valid_for_);
}

BootTime SessionCore::NextLook() const {
  const BootTime next = std::min(book_->NextDeadline(), NextPing());
  if (state_ == State::kAway) return link_ended_ ? std::min(next, next_try_) : next;
  return outlives_stream() && state_ != State::kOver ? std::min(next, StuckAt()) : next;
}

}  // namespace holdfast::client
