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

template <typename Request>
HoldTerms TermsOf(const Request& request, uint32_t limit, absl::Duration default_max_hold) {
  return {.limit = limit,
          .feed = FromMessage(request.feed()),
          .lease = FromMessage(request.lease()),
          .min_hold = FromMessage(request.min_hold()),
          .note = request.note(),
          .default_max_hold = request.has_max_hold() ? absl::ZeroDuration() : default_max_hold};
}

std::vector<Granted> GrantsOf(const v1::SessionCommand& asked, const v1::SessionReply& reply,
                              absl::Duration default_max_hold) {
  std::vector<Granted> grants;
  if (reply.has_acquire() && reply.acquire().has_grant()) {
    const v1::AcquireRequest& one = asked.acquire();
    grants.push_back({&reply.acquire().grant(), TermsOf(one, one.limit(), default_max_hold)});
  }
  const v1::AcquireAllRequest& all = asked.acquire_all();
  const int count = std::min(reply.acquire_all().grants_size(), all.keys_size());
  for (int i = 0; i < count; ++i) {
    grants.push_back(
        {&reply.acquire_all().grants(i), TermsOf(all, all.keys(i).limit(), default_max_hold)});
  }
  return grants;
}

// After a resume, a release may find that it has run already, or that the hold has ended since.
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
  ++messages_;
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
  if (!book_.has_value() || closing_) return;
  // With a reconnect grace, the daemon waits only for its clients to go.
  if (settings_.survives_break && !settings_.can_detach) return NoteAway(now);
  book_->Advance(now);
  if (settings_.can_detach && !IsIdle(now) && book_->KnownCount(now) <= limits::kMaxHoldsToResume) {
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
  if (!settings_.can_detach) return;
  settings_.survives_break = true;
  book_->ExtendToLeases(now);
  commands_.ForgetAbandonedAcquires();
  NoteAway(now);
}

void SessionCore::OnOpened(v1::SessionOpened& opened, BootTime now) {
  if (state_ != State::kOpening) return;
  state_ = State::kOpen;
  last_ping_ = open_sent_;
  attempt_ = {};
  link_->Admit(opened.max_commands_per_message());
  const bool resumed = book_.has_value();
  const bool can_detach = absl::c_linear_search(opened.features(), kDetachFeature);
  // A daemon without that feature accepts a resume with the fallback grace.
  const bool got_grace = !can_detach && (has_grace() || resumed);
  settings_ = {
      .survives_break = got_grace || absl::c_linear_search(opened.features(), kResumeFeature),
      .can_detach = can_detach,
      .direct = opened.direct(),
      .ttl = FromMessage(opened.ttl()),
      .default_max_hold = FromMessage(opened.default_max_hold()),
      .resume_secret = opened.resume_secret(),
      .store_id = opened.store_id()};
  const absl::Duration span = std::max(settings_.ttl, options_.reconnect_grace);
  const absl::Duration margin = FromMessage(opened.safety_margin());
  if (!resumed) book_.emplace(SessionValidity(open_sent_, span, margin));
  if (settings_.direct && span == absl::ZeroDuration()) book_->KeepExpiredHolds();
  if (!resumed) return opened_.Swap(&opened);

  book_->SetSpan(span, margin);
  book_->OnResumed(open_sent_, opened, now);
  events_.push_back({.kind = SessionEvent::Kind::kBack, .hold_id = {}, .limit = {}});
  Ping(now);  // confirms the resume
  for (v1::SessionCommand& command : commands_.SendNew(now, /*late=*/true)) {
    link_->Add(std::move(command));
  }
  if (closing_) SendClose(now);
  timer_.Wake();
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
    if (entry->again || entry->delayed) AllowForLostAnswer(reply);
    if (entry->done) OnPostedRelease(*entry, reply, now);
  }
  if (asked.has_lost_ack()) book_->OnGivenBack(asked.lost_ack().hold_id());
  const std::vector<Granted> grants = GrantsOf(asked, reply, settings_.default_max_hold);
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
      PingInterval(settings_.ttl, FromMessage(grant.lease()), valid_for_);
  // Half of the max hold is early enough to plan its warning.
  const bool warns_soon = grant.has_max_hold_remaining() &&
                          now + FromMessage(grant.max_hold_remaining()) / 2 < next_look_;
  if (warns_soon ||
      std::min(book_->ValidUntil(grant.hold_id(), now), last_ping_ + interval) < next_look_) {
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
