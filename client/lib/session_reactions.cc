// SPDX-License-Identifier: Apache-2.0
//
// What the daemon tells a session.
#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "client/lib/convert.h"
#include "client/lib/session_core.h"
#include "src/base/features.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

struct Granted {
  const v1::Grant* grant;
  HoldTerms terms;
};

std::vector<Granted> GrantsOf(const v1::SessionCommand& asked, const v1::SessionReply& reply) {
  std::vector<Granted> grants;
  if (reply.has_acquire() && reply.acquire().has_grant()) {
    const v1::AcquireRequest& one = asked.acquire();
    grants.push_back({&reply.acquire().grant(),
                      {one.limit(), FromMessage(one.feed()), FromMessage(one.lease())}});
  }
  const v1::AcquireAllRequest& all = asked.acquire_all();
  const int count = std::min(reply.acquire_all().grants_size(), all.keys_size());
  for (int i = 0; i < count; ++i) {
    grants.push_back({&reply.acquire_all().grants(i),
                      {all.keys(i).limit(), FromMessage(all.feed()), FromMessage(all.lease())}});
  }
  return grants;
}

// Sent again, a release may find that it was done the first time.
void AllowForLostAnswer(v1::SessionReply& reply) {
  const Reason reason = static_cast<Reason>(reply.error().reason());
  if (reason != Reason::kNotOwner && reason != Reason::kLeaseExpired) return;
  reply.mutable_error()->set_code(static_cast<int>(CodeOf(Reason::kCommandForgotten)));
  reply.mutable_error()->set_reason(v1::ERROR_REASON_COMMAND_FORGOTTEN);
  reply.mutable_error()->set_message(
      "the hold ended with this release or earlier; the first response was lost");
}

}  // namespace

void SessionCore::OnMessage(v1::SessionResponse& message) {
  Lock lock(mutex_);
  if (state_ == State::kAway) return;  // given up: what it says is asked again on the next stream
  const BootTime now = clock_.Now();
  for (v1::SessionEvent& event : *message.mutable_events()) {
    OnEvent(event, now);
    // Behind that event all who wait are refused: the next daemon is asked instead.
    if (state_ == State::kAway) break;
  }
  const bool leaves = state_ == State::kAway;
  const std::shared_ptr<Link> link = link_;
  Tell(std::move(lock));
  if (leaves) return link->BreakOff();
  Flush(Lock(mutex_));
}

void SessionCore::OnEvent(v1::SessionEvent& event, BootTime now) {
  switch (event.event_case()) {
    case v1::SessionEvent::kOpened:
      OnOpened(*event.mutable_opened(), now);
      break;
    case v1::SessionEvent::kReply:
      OnReply(*event.mutable_reply(), now);
      break;
    case v1::SessionEvent::kPong:
      OnPong(event.pong(), now);
      break;
    case v1::SessionEvent::kLost:
      book_->OnLost(event.lost().hold_id(), event.lost().reason());
      break;
    case v1::SessionEvent::kContended:
      events_.push_back({.kind = SessionEvent::Kind::kContended,
                         .hold_id = event.contended().hold_id(),
                         .limit = {}});
      break;
    case v1::SessionEvent::kDraining:
      OnDraining(event.draining(), now);
      break;
    case v1::SessionEvent::kDetached:
      OnDetached(now);
      break;
    case v1::SessionEvent::EVENT_NOT_SET:
      break;  // something newer than this client
  }
}

void SessionCore::OnDraining(const v1::Draining& draining, BootTime now) {
  if (!book_.has_value()) return;
  if (outlives_stream()) return NoteAway(now);  // the daemon waits only for its clients to go
  book_->Advance(now);
  const size_t holds = book_->Known().size();
  const bool idle = holds == 0 && commands_.empty();
  if (survival_ == Survival::kDetachable && !idle && holds <= limits::kMaxHoldsToResume) {
    state_ = State::kDetaching;
    Ping(now);  // the pong reports the latest renewals, which leaves more time for the move
    v1::SessionCommand detach;
    detach.set_request_id(commands_.NewRequestId());
    detach.mutable_detach();
    return link_->Add(std::move(detach));
  }
  events_.push_back({.kind = SessionEvent::Kind::kDraining,
                     .hold_id = book_->FirstToEnd(),
                     .limit = FromMessage(draining.limit())});
}

void SessionCore::OnDetached(BootTime now) {
  if (survival_ != Survival::kDetachable) return;
  survival_ = Survival::kDetached;
  book_->OnDetached(now);
  commands_.ShedAcquires();
  NoteAway(now);
}

void SessionCore::OnOpened(v1::SessionOpened& opened, BootTime now) {
  if (state_ != State::kOpening) return;
  state_ = State::kOpen;
  last_ping_ = open_sent_;
  backoff_.Reset();
  link_->Admit(opened.max_commands_per_message());
  resume_secret_ = opened.resume_secret();
  if (absl::c_linear_search(opened.features(), kDetachFeature)) {
    survival_ = Survival::kDetachable;
  } else {
    // An older daemon accepts the resume of a detached session with its fallback grace.
    survival_ = has_grace() || book_.has_value() ? Survival::kGrace : Survival::kNone;
  }
  if (book_.has_value()) {
    events_.push_back({.kind = SessionEvent::Kind::kBack, .hold_id = {}, .limit = {}});
    book_->OnResumed(open_sent_, opened, now);
    Ping(now);  // confirms the resume
    for (v1::SessionCommand& command : commands_.SendNew(now, /*late=*/true)) {
      link_->Add(std::move(command));
    }
    return timer_.Wake();
  }
  opened_.Swap(&opened);
  const absl::Duration ttl = FromMessage(opened_.ttl());
  const bool has_ttl = ttl > absl::ZeroDuration();
  book_.emplace(SessionValidity(open_sent_, has_ttl ? std::max(ttl, options_.reconnect_grace) : ttl,
                                FromMessage(opened_.safety_margin())));
}

void SessionCore::OnReply(v1::SessionReply& reply, BootTime now) {
  CommandBook::Entry* const entry = commands_.Find(reply.request_id());
  if (entry == nullptr) return;
  // It is repeated at the next daemon, where it keeps its place in the queue.
  if (state_ == State::kDetaching && reply.error().reason() == v1::ERROR_REASON_DRAINING) return;
  if (reply.error().reason() == v1::ERROR_REASON_COMMAND_FORGOTTEN &&
      commands_.Reissue(reply.request_id())) {
    return;
  }
  const v1::SessionCommand& asked = entry->command;
  if (asked.has_release()) {
    book_->OnGivenBack(asked.release().hold_id());
    if (entry->again) AllowForLostAnswer(reply);
    if (entry->done) OnPostedRelease(*entry, reply, now);
  }
  if (asked.has_lost_ack()) book_->OnGivenBack(asked.lost_ack().hold_id());
  const std::vector<Granted> grants = GrantsOf(asked, reply);
  for (const Granted& granted : grants) {
    book_->OnGrant(*entry->sent, *granted.grant, now, granted.terms);
    LookInTimeFor(*granted.grant, now);
  }
  if (entry->awaited && !(settling_ && HasMinHold(asked))) {
    unread_.insert(reply.request_id());
    entry->reply.emplace().Swap(&reply);
    return;
  }
  // Whoever asked has given up, or is about to because the session closes.
  for (const Granted& granted : grants) GiveBack(granted.grant->hold_id(), /*undo=*/true, now);
  if (!entry->awaited) return commands_.Forget(reply.request_id());
  v1::Error& error = *entry->reply.emplace().mutable_error();
  error.set_code(static_cast<int>(CodeOf(Reason::kCancelled)));
  error.set_reason(v1::ERROR_REASON_CANCELLED);
  error.set_message("the session is being closed");
}

void SessionCore::LookInTimeFor(const v1::Grant& grant, BootTime now) {
  const absl::Duration interval =
      PingInterval(FromMessage(opened_.ttl()), FromMessage(grant.lease()), valid_for_);
  if (std::min(book_->ValidUntil(grant.hold_id(), now), last_ping_ + interval) < next_look_) {
    timer_.Wake();
  }
}

void SessionCore::OnPostedRelease(const CommandBook::Entry& entry, const v1::SessionReply& reply,
                                  BootTime now) {
  const absl::Status status = reply.has_error() ? StatusOf(reply.error()) : absl::OkStatus();
  // After an outage the daemon completes the release.
  if (status.ok() || absl::IsUnavailable(status) || ReasonOf(status) == Reason::kCommandForgotten) {
    return entry.done(absl::OkStatus());
  }
  if (!entry.command.release().nested()) {
    v1::SessionCommand ack;  // drops whatever count the daemon still has
    ack.mutable_lost_ack()->set_hold_id(entry.command.release().hold_id());
    commands_.Begin(std::move(ack), now, /*awaited=*/false);
  }
  entry.done(status);
}

CommandBook::Entry* SessionCore::GiveBack(const std::string& hold_id, bool undo, BootTime now) {
  const v1::KnownHold* const known = book_->KnownAs(hold_id);
  if (known == nullptr) return nullptr;
  v1::SessionCommand release = ReleaseOf(*known);
  release.mutable_release()->set_undo(undo);
  release.mutable_release()->set_nested(book_->OnRelease(hold_id));
  return commands_.Find(commands_.Begin(std::move(release), now, /*awaited=*/false));
}

void SessionCore::OnPong(const v1::Pong& pong, BootTime now) {
  const auto it = pings_.find(pong.request_id());
  if (it == pings_.end()) return;
  const BootTime planned = NextPing();
  const PongTimes times = TimesOf(pong);
  valid_for_ = times.valid_for;
  book_->OnPong(it->second, times, now);
  if (NextPing() < planned) timer_.Wake();
  pings_.erase(pings_.begin(), std::next(it));  // an older one that comes later says less
}

}  // namespace holdfast::client
