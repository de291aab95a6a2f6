// SPDX-License-Identifier: Apache-2.0
//
// The keys of a set, all at the same time or one after the other, until all are held at once.
#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/validate.h"
#include "src/engine/multikey/member_waiter.h"
#include "src/engine/multikey/set_telemetry.h"
#include "src/engine/multikey/sets.h"
#include "src/engine/support/answer_times.h"

namespace holdfast::engine {

bool Sets::MayTryAtOnce(const AcquireSet& set) const {
  return set.members.size() > 1 && !set.replay_only && turn_.store_up &&
         std::all_of(set.command.keys.begin(), set.command.keys.end(), [&](const KeyAndMode& key) {
           return keys_.Find(KeyName{set.command.ns, key.key}) == nullptr;
         });
}

void Sets::TryNextMember(AcquireSet& set) {
  const std::optional<size_t> next = set.Next();
  if (next.has_value() && turn_.now < set.partial_until) return TryMember(set, *next);
  if (!next.has_value() && AllStillHeld(set)) return Complete(set);
  if (set.waits() && turn_.now < set.deadline) return StartOver(set, next.value_or(0));
  End(set.id, AcquireSet::TooSlow());
}

void Sets::StartOver(AcquireSet& set, size_t first) {
  GiveBackMembers(set);
  set.at_once = false;
  set.first = first;
  TryMember(set, first);
}

void Sets::TryMember(AcquireSet& set, size_t member) {
  set.members[member].request = turn_.NewRecordId();
  by_request_[set.members[member].request] = set.id;
  takes_.Start(WaiterFor(set, member, turn_.now));
}

void Sets::OnAnswer(Reply reply) {
  const auto found = by_request_.find(reply.request_id);
  if (found == by_request_.end()) return;
  AcquireSet& set = *sets_.at(found->second);
  by_request_.erase(found);
  SetMember& member = *set.Of(reply.request_id);
  member.request = 0;
  const bool is_granted = member.TakeGrant(&reply.result);
  if (sessions_.IsOver(set.session, set.id)) return End(set.id, sessions_.WhyOver(set.session));
  if (!is_granted) {
    return OnMemberRefused(set, static_cast<size_t>(&member - set.members.data()), reply.result);
  }
  member.granted_at = turn_.now;
  if (!set.replay_only) {
    // Those that are asked for together wait in the store's line until now.
    const BootTime held_since = set.at_once ? turn_.now : set.SentOf(*member.grant);
    set.partial_until = std::min(set.partial_until, held_since + set.PartialBound());
    timers_.Arm({TimerKind::kSet, set.id, set.session}, set.due(), &set.timer_at);
  }
  if (!set.is_under_way()) TryNextMember(set);
}

void Sets::OnMemberRefused(AcquireSet& set, size_t member, const Answer& answer) {
  // Who waited for it with nothing in hand did so to the end.
  const bool again = set.waits() && turn_.now < set.deadline && !set.replay_only &&
                     (set.holds_some() || set.at_once);
  const size_t asked = set.members[member].asked;
  if (const auto* busy = std::get_if<NotAcquired>(&answer)) {
    if (again) return StartOver(set, member);
    // Of those who try the same keys once at the same time, somebody gets them.
    if (set.at_once && !set.waits() && member > 0) return StartOver(set, 0);
    return End(set.id, set.RefusalFor(asked, *busy));
  }
  const auto& status = std::get<absl::Status>(answer);
  const bool may_pass = status.code() == absl::StatusCode::kUnavailable ||
                        ReasonOf(status) == Reason::kStoreOutOfMemory;
  if (again && may_pass) return StartOver(set, member);
  // One after the other they need less room.
  if (set.at_once && ReasonOf(status) == Reason::kLimitReached) return StartOver(set, 0);
  End(set.id, OfKey(status, asked));
}

void Sets::NoteTakenAway(const KeyName& name, absl::string_view hold_id) {
  for (const auto& [id, set] : sets_) {
    set->taken_away = set->taken_away || set->Holds(name, hold_id);
  }
}

bool Sets::AllStillHeld(const AcquireSet& set) const {
  if (set.replay_only) return true;
  if (set.taken_away) return false;
  return std::all_of(set.members.begin(), set.members.end(), [&](const SetMember& member) {
    const Grant& grant = *member.grant;
    if (set.session == 0) {
      return set.SentOf(grant) + grant.lease - SafetyMargin(set.lease) > turn_.now;
    }
    const Hold* hold = holds_.Named(grant.hold_id);
    return hold != nullptr && !hold->lost && !hold->being_released() &&
           ValidUntil(*hold) > turn_.now;
  });
}

void Sets::Complete(AcquireSet& set) {
  BootTime complete = set.received;
  for (const SetMember& member : set.members) {
    complete = std::max(complete, set.SentOf(*member.grant));
  }
  LoggedAnswer logged{AllGranted{}, set.received, 0, {}};
  AllGranted& all = std::get<AllGranted>(logged.answer);
  all.grants.resize(set.members.size());
  logged.holds.resize(set.session != 0 ? set.members.size() : 0);
  for (SetMember& member : set.members) {
    Grant& grant = *member.grant;
    grant.log_key = set.command_key;
    CompleteMember(set, member, complete);
    if (set.session != 0) logged.holds[member.asked] = holds_.Named(grant.hold_id)->id;
    all.grants[member.asked] = std::move(grant);
  }
  RecordGranted(set, all, turn_);
  for (const Caller& caller : set.callers) outbox_.Reply(caller.to, set.AnswerTo(caller, all));
  if (!set.log_key.empty()) {
    const Hold* hold = set.session != 0 ? holds_.Find(logged.holds[0]) : nullptr;
    retries_.Finish(set.log_key, std::move(logged), hold, set.callers.size());
  }
  Forget(set);
}

void Sets::CompleteMember(const AcquireSet& set, SetMember& member, BootTime complete) {
  Grant& grant = *member.grant;
  const BootTime sent = set.SentOf(grant);
  const bool is_new = grant.hold_count == 1 && !set.replay_only;
  const absl::Duration max_hold = set.max_hold + (complete - sent);
  if (is_new) set.CutToMaxHold(max_hold, &grant);
  if (set.session != 0) {
    const Hold& hold = *holds_.Named(grant.hold_id);
    holds_.Complete(hold, is_new ? sent + max_hold : BootTime::Infinite());
    for (const Caller& caller : set.callers) outbox_.NoteTold(hold, caller.to.channel);
    if (set.command.feed > absl::ZeroDuration()) holds_.Feed(hold, set.command.feed);
    // Another daemon's operator may have ended it since.
    if (turn_.now - member.granted_at > limits::kUncheckedInSet) watchdog_.RenewNow(hold);
    watchdog_.Arm(hold);
    if (!hold.key->queue()->waiters.empty()) holds_.TellContended(*hold.key);
  }
  if (grant.new_hold && !set.replay_only) {
    announcer_.TellGranted(grant, set.command.note,
                           std::max(sent + grant.lease - turn_.now, absl::ZeroDuration()));
  }
}

void Sets::GiveBackMembers(AcquireSet& set) {
  // Some may have been granted in this very input.
  for (Reply& reply : agenda_.set_answers()) {
    if (SetMember* const member = set.Of(reply.request_id)) member->TakeGrant(&reply.result);
  }
  for (SetMember& member : set.members) {
    by_request_.erase(member.request);
    const Waiter* const trying = queue_.Find(ReplyTo{kSetChannel, member.request});
    if (trying != nullptr) queue_.Remove(*trying);
  }
  set.partial_until = BootTime::Infinite();
  set.taken_away = false;
  for (SetMember& member : set.members) {
    member.request = 0;
    const std::optional<Grant> grant = std::exchange(member.grant, std::nullopt);
    if (!grant.has_value() || set.replay_only) continue;
    // The grant of an attempt at another daemon cannot be undone. If the resume has not named it
    // either, its client does not know it, and nothing else would stop its renewals.
    const Hold* const hold = set.session == 0 ? nullptr : holds_.Named(grant->hold_id);
    if (grant->op_id.empty() && hold != nullptr && hold->partial &&
        hold->count == hold->releasing + 1) {
      holds_.GiveBack(*hold);
    } else {
      releases_.Undo(*grant);
    }
  }
}

}  // namespace holdfast::engine
