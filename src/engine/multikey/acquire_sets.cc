// SPDX-License-Identifier: Apache-2.0
#include "src/engine/multikey/acquire_sets.h"

#include <algorithm>
#include <utility>

#include "src/base/check.h"
#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/errors.h"
#include "src/engine/api/stored_note.h"
#include "src/engine/api/validate.h"
#include "src/engine/records/hold_telemetry.h"
#include "src/engine/records/job_telemetry.h"

namespace holdfast::engine {
namespace {

// The acquire of one member, with the engine as its caller.
std::unique_ptr<Waiter> WaiterFor(const AcquireSet& set, size_t member, BootTime now) {
  const size_t asked = set.members[member].asked;
  const bool some = set.holds_some();
  const bool may_wait = set.waits() && !set.at_once && (!some || set.MayWaitFor(member));
  auto waiter = std::make_unique<Waiter>();
  waiter->command = MemberCommand(set.command, asked);
  waiter->deadline = some ? std::min(set.deadline, set.partial_until) : set.deadline;
  waiter->command.wait = may_wait ? waiter->deadline - now : absl::ZeroDuration();
  waiter->command.feed = absl::ZeroDuration();  // begins when the set is complete
  waiter->command.command_id.clear();
  // The store counts both from this key's grant, but they must last from when the set is complete.
  // The response to the client leaves out the slack.
  if (set.command.min_hold > absl::ZeroDuration()) waiter->command.min_hold += limits::kSetSlack;
  waiter->max_hold = set.max_hold + limits::kSetSlack;
  waiter->lease = set.lease;
  waiter->session = set.session;
  waiter->of_set = true;
  waiter->set_holds_some = some;
  waiter->owner_is_new = waiter->holds_nothing = set.owner_is_new;
  waiter->may_be_granted = set.may_be_granted;
  waiter->cancelled = set.cancelled;
  waiter->replay_only = set.replay_only;
  waiter->known_forgotten = set.known_forgotten;
  if (!set.replayed_holds.empty()) waiter->replayed_hold = set.replayed_holds[asked];
  waiter->op_id = set.op_id;
  waiter->callers = {Caller{{kSetChannel, set.members[member].request}, set.received}};
  return waiter;
}

// A set counts as one acquire in the telemetry.
void RecordGranted(const AcquireSet& set, const AllGranted& all, const Context& env) {
  if (set.replay_only) return;
  for (const Grant& grant : all.grants) {
    if (!IsJobHold(grant.hold_id) || grant.hold_count > 1) continue;
    RecordJobStart(
        {.token = grant.token, .name = grant.name, .owner = grant.owner, .hold_id = grant.hold_id},
        set.command, env.sessions.Find(set.session), env);
  }
  env.telemetry.CountGrant(set.command.ns, set.received, env.now);
  if (set.session != 0) return;
  for (const Grant& grant : all.grants) {
    RecordSessionless(HistoryEvent::Kind::kGranted, grant.name, grant.owner, grant.hold_id, env,
                      grant.token, set.command.note);
  }
}

void RecordJobRefusals(const AcquireAll& command, Session* session, const Response& response,
                       const Environment& env) {
  if (!IsJob(command, session)) return;
  for (const KeyAndMode& key : command.keys) {
    RecordJobRefusal(command, {command.ns, key.key}, session, response, env);
  }
}

void RecordRefused(const AcquireSet& set, const Response& response, const Context& env) {
  if (set.replay_only) return;
  env.telemetry.CountRefusal(set.command.ns, response, set.received, env.now);
  RecordJobRefusals(set.command, env.sessions.Find(set.session), response, env);
}

}  // namespace

void AcquireSets::Handle(AcquireAll command) {
  const Caller caller{command.head.reply_to, command.head.received};
  Session* session = nullptr;
  absl::Status valid = ctx_.sessions.OfStream(caller.to, &command.session_id, &session);
  const bool on_stream = session != nullptr;
  if (valid.ok()) valid = Validate(command, on_stream, ctx_.options);
  if (valid.ok()) valid = ctx_.sessions.ForCommand(command.session_id, &session);
  if (!valid.ok()) return ctx_.outbox.RefuseAcquire(command.ns, caller.to, valid);
  auto owned = std::make_unique<AcquireSet>();
  AcquireSet& set = *owned;
  set.callers = {caller};
  // before any default is filled in
  const uint64_t digest = command.command_id.empty() ? 0 : DigestOf(command);
  const absl::Status reentry = acquires_.NoteReentries(session, command);
  if (!command.command_id.empty() && WasRunBefore(&command, on_stream, &set)) return;
  if (!reentry.ok()) return ctx_.outbox.RefuseAcquire(command.ns, caller.to, reentry);
  if (!set.replay_only) {
    const absl::Status admitted = acquires_.Admit(command.head, command.ns, command.keys.size());
    if (!admitted.ok()) return RecordJobRefusals(command, session, admitted, ctx_);
  }
  AppendTraceparent(command.traceparent, command.note);
  set.id = ctx_.NewRecordId();
  if (!set.log_key.empty()) ctx_.command_log.Begin(set.log_key, digest, InProgress{.set = set.id});
  set.session = session == nullptr ? 0 : session->id;
  if (session != nullptr) session->sets.Append(set.id);
  set.owner_is_new = command.owner.empty();
  set.may_be_granted =
      on_stream && !session->confirmed() && !command.command_id.empty() && !set.owner_is_new;
  if (set.owner_is_new) command.owner = ctx_.ids->NewId();
  const HoldTimes times = TimesOf(command.lease, command.max_hold, session, ctx_.options);
  set.lease = times.lease;
  set.max_hold = times.max_hold;
  set.op_id = ctx_.OpIdOf("s", command.command_id);
  set.Begin(std::move(command));
  if (set.waits())
    ctx_.timers.Arm({TimerKind::kSet, set.id, set.session}, set.deadline, &set.timer_at);
  callers_.Add(caller.to, set.id, /*ends_alone=*/!on_stream);
  sets_[set.id] = std::move(owned);
  set.at_once = MayTryAtOnce(set);
  if (!set.at_once) return TryNextMember(set);
  for (size_t member = 0; member < set.members.size(); ++member) TryMember(set, member);
}

bool AcquireSets::WasRunBefore(AcquireAll* command, bool on_stream, AcquireSet* set) {
  const Caller& caller = set->callers[0];
  set->command_key = CommandLog::SetKey(
      retries_.ScopeOf(command->head, command->session_id, command->owner, on_stream), command->ns,
      command->command_id);
  const Retries::Earlier earlier =
      retries_.OfAcquire(set->command_key, DigestOf(*command), caller, command->session_id.empty(),
                         !command->owner.empty());
  switch (earlier.kind) {
    case Retries::Earlier::Kind::kNone:
      set->log_key = set->command_key;
      return false;
    case Retries::Earlier::Kind::kAnswered:
      return true;
    case Retries::Earlier::Kind::kInProgress: {
      AcquireSet& first = *sets_.at(earlier.in_progress.set);
      if (!ctx_.outbox.Join(&first.callers, caller)) return true;
      callers_.Add(caller.to, first.id, /*ends_alone=*/!on_stream);
      const BootTime deadline = caller.received + command->wait;
      if (first.waits() && deadline < first.deadline) {
        first.deadline = deadline;
        ctx_.timers.Arm({TimerKind::kSet, first.id, first.session}, deadline, &first.timer_at);
      }
      return true;
    }
    case Retries::Earlier::Kind::kInStore:
      set->replay_only = true;
      set->known_forgotten = !earlier.logged.has_value();
      if (earlier.logged.has_value()) {
        const std::vector<Grant>& grants = std::get<AllGranted>(earlier.logged->answer).grants;
        command->owner = grants[0].owner;
        for (const Grant& grant : grants) set->replayed_holds.push_back(grant.hold_id);
      }
      return false;
  }
  return false;
}

void AcquireSets::OnTimer(LocalId id) {
  const auto it = sets_.find(id);
  if (it == sets_.end()) return;
  AcquireSet& set = *it->second;
  set.timer_at = BootTime::Infinite();
  const BootTime due = set.due();
  if (due > ctx_.now)
    return ctx_.timers.Arm({TimerKind::kSet, id, set.session}, due, &set.timer_at);
  for (const SetMember& member : set.members) {
    Waiter* const trying = queue_.Find(ReplyTo{kSetChannel, member.request});
    if (trying == nullptr) continue;  // its response is on the agenda
    if (set.waits()) {
      queue_.Expire(*trying);
    } else {
      queue_.Respond(*trying, AcquireSet::TooSlow());
    }
  }
}

void AcquireSets::Cancel(ReplyTo caller) {
  const auto found = sets_.find(callers_.Find(caller));
  if (found == sets_.end()) return;
  AcquireSet& set = *found->second;
  if (set.may_be_granted && set.callers.size() == 1) {
    set.cancelled = true;
    for (const SetMember& member : set.members) queue_.Cancel({kSetChannel, member.request});
    return;
  }
  ctx_.outbox.Reply(caller, Cancelled());
  callers_.Forget(&set.callers, caller, set.id);
  if (set.callers.empty()) End(set.id, Cancelled());
}

void AcquireSets::OnChannelClosed(uint64_t channel) {
  while (const std::optional<ReplyTo> caller = callers_.AnyOf(channel)) {
    AcquireSet& set = *sets_.at(callers_.Find(*caller));
    callers_.Forget(&set.callers, *caller, set.id);
    if (set.callers.empty()) {
      End(set.id, Fail(Reason::kCancelled, "", "the caller's call or stream has ended"));
    }
  }
}

void AcquireSets::ForgetEarlierStreams(LocalId id, uint64_t channel) {
  AcquireSet& set = *sets_.at(id);
  callers_.ForgetEarlier(&set.callers, channel, id);
  if (set.callers.empty()) End(id, Fail(Reason::kCancelled, "", "the resume did not repeat it"));
}

void AcquireSets::End(LocalId id, const Response& response) {
  const auto it = sets_.find(id);
  if (it == sets_.end()) return;
  AcquireSet& set = *it->second;
  UndoMembers(set);
  RecordRefused(set, response, ctx_);
  ctx_.outbox.ReplyAll(set.callers, response);
  ctx_.command_log.Abandon(set.log_key);
  Forget(set);
}

void AcquireSets::Forget(AcquireSet& set) {
  for (const Caller& caller : set.callers) callers_.Remove(caller.to, set.id);
  ctx_.timers.Disarm({TimerKind::kSet, set.id, set.session}, set.timer_at);
  if (Session* session = ctx_.sessions.Find(set.session)) session->sets.erase(set.id);
  sets_.erase(set.id);
}

bool AcquireSets::MayTryAtOnce(const AcquireSet& set) const {
  return set.members.size() > 1 && !set.replay_only && ctx_.store_up &&
         std::all_of(set.command.keys.begin(), set.command.keys.end(), [&](const KeyAndMode& key) {
           return ctx_.keys.Find(KeyName{set.command.ns, key.key}) == nullptr;
         });
}

void AcquireSets::TryNextMember(AcquireSet& set) {
  const std::optional<size_t> next = set.Next();
  if (next.has_value() && ctx_.now < set.partial_until) return TryMember(set, *next);
  if (!next.has_value() && AllStillHeld(set)) return Complete(set);
  if (set.waits() && ctx_.now < set.deadline) return StartOver(set, next.value_or(0));
  End(set.id, AcquireSet::TooSlow());
}

void AcquireSets::StartOver(AcquireSet& set, size_t first) {
  if (set.cancelled) return End(set.id, Cancelled());
  UndoMembers(set);
  set.at_once = false;
  set.first = first;
  TryMember(set, first);
}

void AcquireSets::TryMember(AcquireSet& set, size_t member) {
  set.members[member].request = ctx_.NewRecordId();
  by_request_[set.members[member].request] = set.id;
  acquires_.Start(WaiterFor(set, member, ctx_.now));
}

void AcquireSets::OnReply(Reply reply) {
  const auto found = by_request_.find(reply.request_id);
  if (found == by_request_.end()) return;
  AcquireSet& set = *sets_.at(found->second);
  by_request_.erase(found);
  SetMember& member = NotNull(set.Of(reply.request_id));
  member.request = 0;
  const bool is_granted = member.TakeGrant(&reply.result);
  if (ctx_.sessions.IsOver(set.session, set.id))
    return End(set.id, ctx_.sessions.WhyOver(set.session));
  if (!is_granted) {
    return OnMemberRefused(set, static_cast<size_t>(&member - set.members.data()), reply.result);
  }
  member.granted_at = ctx_.now;
  if (!set.replay_only) {
    // Members that are tried in parallel queue up in the store, so their time counts from now.
    const BootTime held_since = set.at_once ? ctx_.now : set.SentOf(*member.grant);
    set.partial_until = std::min(set.partial_until, held_since + set.PartialBound());
    ctx_.timers.Arm({TimerKind::kSet, set.id, set.session}, set.due(), &set.timer_at);
  }
  if (!set.has_pending_member()) TryNextMember(set);
}

void AcquireSets::OnMemberRefused(AcquireSet& set, size_t member, const Response& response) {
  if (set.cancelled) return End(set.id, Cancelled());
  // A member that was tried while nothing was held has already waited until the deadline.
  const bool again = set.waits() && ctx_.now < set.deadline && !set.replay_only &&
                     (set.holds_some() || set.at_once);
  const size_t asked = set.members[member].asked;
  if (const auto* busy = std::get_if<NotAcquired>(&response)) {
    if (again) return StartOver(set, member);
    // If several callers try the same keys in parallel, each may get some. In order, one of them
    // gets all.
    if (set.at_once && !set.waits() && member > 0) return StartOver(set, 0);
    return End(set.id, set.RefusalFor(asked, *busy));
  }
  const auto& status = std::get<absl::Status>(response);
  const bool may_pass = status.code() == absl::StatusCode::kUnavailable ||
                        ReasonOf(status) == Reason::kStoreOutOfMemory;
  if (again && may_pass) return StartOver(set, member);
  // One by one, the members need less room under the limits.
  if (set.at_once && ReasonOf(status) == Reason::kLimitReached) return StartOver(set, 0);
  End(set.id, OfKey(status, asked));
}

void AcquireSets::NoteForced(const KeyName& name, absl::string_view hold_id) {
  for (const auto& [id, set] : sets_) {
    set->forced = set->forced || set->Holds(name, hold_id);
  }
}

bool AcquireSets::AllStillHeld(const AcquireSet& set) const {
  if (set.replay_only) return true;
  if (set.forced) return false;
  return std::all_of(set.members.begin(), set.members.end(), [&](const SetMember& member) {
    const Grant& grant = *member.grant;
    if (set.session == 0) {
      return set.SentOf(grant) + grant.lease - SafetyMargin(set.lease) > ctx_.now;
    }
    const Hold* hold = holds_.Named(grant.hold_id);
    return hold != nullptr && !hold->lost && !hold->being_released() &&
           ValidUntil(*hold) > ctx_.now;
  });
}

void AcquireSets::Complete(AcquireSet& set) {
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
    if (set.session != 0) logged.holds[member.asked] = NotNull(holds_.Named(grant.hold_id)).id;
    all.grants[member.asked] = std::move(grant);
  }
  RecordGranted(set, all, ctx_);
  for (const Caller& caller : set.callers)
    ctx_.outbox.Reply(caller.to, set.ResponseTo(caller, all));
  if (!set.log_key.empty()) {
    Hold* hold = set.session != 0 ? holds_.Find(logged.holds[0]) : nullptr;
    retries_.Finish(set.log_key, std::move(logged), hold, set.callers.size());
  }
  Forget(set);
}

void AcquireSets::CompleteMember(const AcquireSet& set, SetMember& member, BootTime complete) {
  Grant& grant = *member.grant;
  const BootTime sent = set.SentOf(grant);
  const bool is_new = grant.hold_count == 1 && !set.replay_only;
  const absl::Duration max_hold = set.max_hold + (complete - sent);
  if (is_new) set.CutToMaxHold(max_hold, &grant);
  if (set.session != 0) {
    Hold& hold = NotNull(holds_.Named(grant.hold_id));
    holds_.Complete(hold, is_new ? sent + max_hold : BootTime::Infinite());
    for (const Caller& caller : set.callers) Outbox::NoteNotified(hold, caller.to.channel);
    if (set.command.feed > absl::ZeroDuration()) holds_.Feed(hold, set.command.feed);
    // Another daemon's operator may have ended it since.
    if (ctx_.now - member.granted_at > limits::kUncheckedInSet) watchdog_.RenewNow(hold);
    watchdog_.Arm(hold);
    if (!hold.key->waiters().empty()) holds_.NotifyContended(*hold.key);
  }
  if (grant.new_hold && !set.replay_only) {
    ctx_.publisher.PublishGranted(grant, set.command.note,
                                  std::max(sent + grant.lease - ctx_.now, absl::ZeroDuration()));
  }
}

void AcquireSets::UndoMembers(AcquireSet& set) {
  // Some may have been granted during this input.
  for (Reply& reply : ctx_.agenda.set_responses()) {
    if (SetMember* const member = set.Of(reply.request_id)) member->TakeGrant(&reply.result);
  }
  for (SetMember& member : set.members) {
    by_request_.erase(member.request);
    Waiter* const trying = queue_.Find(ReplyTo{kSetChannel, member.request});
    if (trying != nullptr) queue_.Remove(*trying);
  }
  set.partial_until = BootTime::Infinite();
  set.forced = false;
  for (SetMember& member : set.members) {
    member.request = 0;
    const std::optional<Grant> grant = std::exchange(member.grant, std::nullopt);
    if (!grant.has_value() || set.replay_only) continue;
    releases_.Undo(*grant);
    // What was granted at another daemon cannot be undone. If the resume has not named the hold
    // either, its client does not know it, and nothing else would stop its renewals.
    Hold* const hold = set.session == 0 ? nullptr : holds_.Named(grant->hold_id);
    if (hold != nullptr && hold->partial && !hold->being_released() && !hold->session->ending() &&
        !IsMember(*hold)) {
      holds_.CleanUp(*hold);
    }
  }
}

bool AcquireSets::IsMember(const Hold& hold) const {
  for (const LocalId id : hold.session->sets) {
    if (sets_.at(id)->Holds(hold.key->name, hold.hold_id)) return true;
  }
  return std::ranges::any_of(ctx_.agenda.set_responses(), [&](const Reply& reply) {
    const auto* const grant = std::get_if<Grant>(&reply.result);
    return grant != nullptr && grant->hold_id == hold.hold_id;
  });
}

}  // namespace holdfast::engine
