// SPDX-License-Identifier: Apache-2.0
#include "src/engine/requests/grants.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/base/status.h"
#include "src/engine/api/errors.h"
#include "src/engine/api/hold_id.h"
#include "src/engine/records/hold_telemetry.h"
#include "src/engine/records/job_telemetry.h"
#include "src/engine/records/key_holders.h"
#include "src/engine/waiting/pipelining.h"

namespace holdfast::engine {
namespace {

// A retry a little after the moment when the key should be free.
constexpr absl::Duration kAfterExpiry = absl::Milliseconds(2);

absl::Status StatusOf(const ModeRefused& refused, const Acquire& asked) {
  const LockMode& held = RulesOf(refused.held);
  if (held.limited && asked.mode == refused.held) {
    return Fail(Reason::kLimitMismatch, "limit",
                absl::StrCat("the key is held with a limit of ", refused.limit,
                             ", but this request has ", asked.limit,
                             "; all requests must give the same limit, unless the daemons have "
                             "--semaphore-limit=per-request"));
  }
  if (!held.alone && !held.limited && RulesOf(asked.mode).alone) {
    return Fail(Reason::kUpgradeRefused, "mode",
                absl::StrCat("the owner holds the key ", held.name,
                             " and cannot upgrade to EXCLUSIVE, because it would wait for itself; "
                             "release first, or acquire EXCLUSIVE from the start"));
  }
  return Fail(Reason::kModeMismatch, "mode",
              absl::StrCat("the owner holds the key ", held.limited ? "as a " : "", held.name,
                           ", which cannot be combined with this mode; release first"));
}

absl::Status StatusOf(const StoreReply& reply, const Waiter& waiter) {
  if (std::holds_alternative<ReentryRefused>(reply.result)) {
    return Fail(Reason::kReentryRefused, "owner",
                "the owner already holds the key, and reentry is REFUSE");
  }
  if (const auto* refused = std::get_if<ModeRefused>(&reply.result)) {
    return StatusOf(*refused, waiter.command);
  }
  if (!std::holds_alternative<HoldGone>(reply.result)) {
    return Fail(Reason::kStoreError, "", "the store returned an unexpected kind of response");
  }
  return waiter.known_forgotten
             ? Fail(Reason::kCommandForgotten, "command_id",
                    "this command has already run, and its response is no longer stored; it was "
                    "not run again")
             : Fail(Reason::kLeaseExpired, "command_id",
                    "this command has already run, and the hold that it acquired has ended");
}

bool IsBeingReleased(const Key& key, absl::string_view hold_id) {
  const RequestList& requests = key.requests().list;
  return std::any_of(requests.begin(), requests.end(), [&](const KeyRequest& request) {
    return request.attempt() == nullptr && request.ref.hold_id == hold_id;
  });
}

// Whether this daemon may undo the grant. If not, another daemon or an earlier instance of this one
// ran the command, and its client may have the grant.
bool MayBeOurs(const KeyRequest& request, const Granted& granted) {
  return !granted.replayed || request.maybe_applied;
}

// Whether the store has replayed the grant of another command with the same id. The mode is checked
// too, because sessions, re-entries and older releases leave no tag.
bool IsOfOtherCommand(const Granted& granted, const Waiter& waiter) {
  return granted.replayed &&
         (!CanReenter(granted.mode, waiter.command.mode) ||
          WasBegunWithOtherTerms(granted.hold_id, waiter.op_id, waiter.command));
}

HoldRequest RequestOf(const Waiter& waiter, Session& session) {
  return {.session = session,
          .key = *waiter.key,
          .owner = waiter.command.owner,
          .terms = waiter.command,
          .lease = waiter.lease,
          .feed = waiter.command.feed,
          .op_id = waiter.op_id,
          .of_set = waiter.of_set};
}

void Describe(const Granted& granted, const KeyRequest& request, const Waiter& waiter,
              const Hold* hold, Grant* grant) {
  if (hold != nullptr) grant->lease_class = hold->lease_class;
  grant->name = request.ref.name;
  grant->owner = request.ref.owner;
  grant->hold_id = granted.hold_id;
  grant->mode = granted.mode;
  grant->token = granted.token;
  grant->hold_count = granted.owner_count;
  grant->lease = granted.lease_remaining;
  if (granted.max_hold_remaining != absl::InfiniteDuration()) {
    grant->max_hold_remaining = granted.max_hold_remaining;
  }
  grant->session_id = waiter.command.session_id;
  grant->new_hold = granted.hold_id == request.ref.hold_id;
  if (MayBeOurs(request, granted)) grant->op_id = request.op_id;
  grant->log_key = waiter.log_key;
}

}  // namespace

void Grants::OnReply(Key& key, const KeyRequest& request, StoreReply* reply) {
  const LocalId waiter = request.attempt()->waiter == nullptr ? 0 : request.attempt()->waiter->id;
  if (const auto* granted = std::get_if<Granted>(&reply->result)) {
    NoteTaken(key, true);
    OnGranted(key, request, *granted);
    deadlocks_.AfterGrant(key, request.ref);
  } else if (auto* busy = std::get_if<Busy>(&reply->result)) {
    OnBusy(key, request, std::move(*busy));
    deadlocks_.AfterRefusal(key, waiter);
  } else if (const auto* grace = std::get_if<InGrace>(&reply->result)) {
    OnGrace(key, request, grace->remaining);
  } else if (const auto* failure = std::get_if<StoreFailure>(&reply->result)) {
    OnFailure(key, request, *failure);
  } else if (waiter != 0) {
    queue_.Respond(*request.attempt()->waiter, StatusOf(*reply, *request.attempt()->waiter));
  }
}

void Grants::Undo(Key& key, const KeyRequest& request) {
  ctx_.requests.AddUndo(key, request.ref, request.op_id, /*hold=*/nullptr, /*granted=*/false);
}

void Grants::OnGranted(Key& key, const KeyRequest& request, const Granted& granted) {
  const AcquireAttempt& attempt = *request.attempt();
  shared_queue_.CountHandoff(key, granted);
  if (attempt.waiter == nullptr) {
    if (attempt.kind != AttemptKind::kReplay && MayBeOurs(request, granted)) Undo(key, request);
    return;
  }
  Waiter& waiter = *attempt.waiter;
  if (IsOfOtherCommand(granted, waiter)) return queue_.Respond(waiter, CommandMismatch());
  if (attempt.kind != AttemptKind::kReplay && RejectIfUnusable(waiter, request, granted)) return;
  const bool is_new = !granted.replayed && granted.owner_count == 1;
  if (attempt.kind == AttemptKind::kTry && is_new && HasOvertaken(waiter, request)) {
    return GiveWay(waiter, request);
  }
  holds_.LoseReplaced(key, request.ref.owner, granted.mode);
  Deliver(waiter, request, granted);
  if (attempt.kind != AttemptKind::kReplay) shared_queue_.NoteGranted(waiter, attempt, granted);
  queue_.Remove(waiter);
  ScheduleWaiters(key, request.ref.owner, granted);
}

void Grants::GiveWay(Waiter& waiter, const KeyRequest& request) {
  Undo(*waiter.key, request);
  SharedQueue::NoteGaveWay(waiter);
  ctx_.requests.AddAttempt(waiter, AttemptKind::kProbe);
  ctx_.agenda.NoteMayBeFree(*waiter.key);
}

Hold& Grants::OnTakenOver(Session& session, Key& key, const KnownHold& known, absl::Duration lease,
                          const Granted& granted, BootTime sent) {
  // No other hold counts as replaced: this one can be stale data, which a reclaim will replace.
  Hold& hold = holds_.Record({.session = session,
                              .key = key,
                              .owner = known.owner,
                              .terms = known,
                              .lease = lease,
                              .feed = known.feed,
                              .taken_over = true},
                             granted, sent);
  watchdog_.Watch(hold, sent, granted.note);
  NoteTaken(key, true);
  ctx_.agenda.NoteChange(key);
  ScheduleWaiters(key, known.owner, granted);
  deadlocks_.AfterGrant(key, hold.ref());
  return hold;
}

void Grants::ScheduleWaiters(Key& key, const SharedText& owner, const Granted& granted) {
  NoteHolders(key, {}, key.reported().asked, ctx_.now);
  Agenda::NoteTried(key);
  // The owner's next waiter re-enters, so it need not wait behind others.
  if (Waiter* nested = queue_.FirstOf(key, owner); nested != nullptr && nested->requests.empty()) {
    ctx_.requests.AddAttempt(*nested, AttemptKind::kProbe);
  }
  const Waiter* const next = key.first_waiter();
  // The next waiter may be able to join the new holder.
  const bool may_have_larger_limit =
      next != nullptr && ctx_.options.per_request_limits && next->command.limit > 0;
  const bool fits = next != nullptr && (granted.more_fit || may_have_larger_limit) &&
                    CanJoin(granted.mode, next->command.mode);
  scheduler_.NoteGranted(key, granted.mode, fits);
  if (next == nullptr) return;
  if (fits) return ctx_.agenda.NoteMayBeFree(key);
  const absl::Duration until_free = granted.lease_remaining + kAfterExpiry;
  // The next attempt enters the shared queue, and has a release at another daemon announced.
  const BootTime local_until = ExpectsLocalReleaseUntil(key);
  absl::Duration pause = local_until.is_infinite() ? limits::kWakeRetry : kLocalReleaseWindow;
  if (HeldAlone(key) && local_until <= ctx_.now) pause = absl::ZeroDuration();
  scheduler_.RetryAt(key, ctx_.now + std::min(until_free, pause));
  scheduler_.Subscribe(key);
  holds_.NotifyContended(key);
}

bool Grants::RejectIfUnusable(Waiter& waiter, const KeyRequest& request, const Granted& granted) {
  Key& key = *waiter.key;
  const BootTime lease_end = request.sent + granted.lease_remaining;
  const Hold* hold = Holds::Of(waiter.session, key, request.ref.owner);
  const bool lost = granted.revoked.has_value() || (hold != nullptr && hold->lost);
  const bool too_late = lease_end - SafetyMargin(waiter.lease) <= ctx_.now;
  // It re-entered a hold that this daemon has already dropped, and not one that a resume brings.
  const bool joined_ended = waiter.session != 0 && granted.hold_id != request.ref.hold_id &&
                            holds_.Named(granted.hold_id) == nullptr &&
                            (!waiter.of_resumed_session || IsBeingReleased(key, granted.hold_id));
  const bool orphan = queue_.IsOrphan(waiter);
  if (!too_late && !joined_ended && !lost && !orphan) return false;
  if (MayBeOurs(request, granted)) Undo(key, request);
  if (lost) {
    if (hold != nullptr) watchdog_.CutLease(*hold, {});
    queue_.Respond(waiter, Fail(Reason::kLeaseExpired, "owner",
                                "the owner's hold of this key was lost during the request"));
  } else if (orphan) {
    queue_.Respond(waiter, absl::UnavailableError("the session has no stream; resume it first"));
  } else if (joined_ended || (waiter.waits() && waiter.deadline > ctx_.now)) {
    // A long outage has outlasted that hold's release. Each attempt would join and extend it again.
    if (joined_ended && !IsBeingReleased(key, granted.hold_id) &&
        !ctx_.sessions.Get(waiter.session).resumed()) {
      HoldRef ended = request.ref;
      ended.hold_id = granted.hold_id;
      ctx_.requests.AddCleanup(key, std::move(ended));
    }
    ctx_.requests.AddAttempt(waiter, request.attempt()->kind);
  } else {
    queue_.Respond(waiter, engine::StatusOf(StoreFailure{StoreFailureKind::kUnreachable, false,
                                                         "its response came too late"}));
  }
  return true;
}

void Grants::Deliver(const Waiter& waiter, const KeyRequest& request, const Granted& granted) {
  Hold* hold = nullptr;
  if (waiter.session != 0) {
    hold =
        &holds_.Record(RequestOf(waiter, ctx_.sessions.Get(waiter.session)), granted, request.sent);
    watchdog_.Watch(*hold, request.sent, granted.note);
    // Little may be left of a lease that another daemon began.
    const bool began_elsewhere = granted.replayed && waiter.of_resumed_session;
    // The confirmation came before this response, so it did not move the hold to the new epoch.
    const bool unfenced = hold->session->confirmed() && request.ref.epoch != hold->session->epoch();
    if (began_elsewhere || unfenced) watchdog_.RenewNow(*hold);
    if (granted.hold_count == 1 && granted.owner_count > 1) NoteJobJoined(*hold);
  }
  if (waiter.is_whole_request()) {
    ctx_.telemetry.CountGrant(request.ref.name.ns, waiter.command.head.received, ctx_.now);
    if (hold == nullptr) {
      RecordSessionless(HistoryEvent::Kind::kGranted, request.ref.name, request.ref.owner,
                        granted.hold_id, ctx_, granted.token, waiter.command.note);
    }
    if (IsJobHold(granted.hold_id) && granted.owner_count == 1) {
      RecordJobStart({.token = granted.token,
                      .name = request.ref.name,
                      .owner = request.ref.owner,
                      .hold_id = granted.hold_id},
                     waiter.command, ctx_.sessions.Find(waiter.session), ctx_);
    }
  }
  if (!waiter.log_key.empty()) {
    LoggedAnswer logged{Grant(), request.sent, hold == nullptr ? 0 : hold->id, {}};
    Describe(granted, request, waiter, hold, &std::get<Grant>(logged.answer));
    retries_.Finish(waiter.log_key, std::move(logged), hold, waiter.callers.size());
  }
  for (const Caller& caller : waiter.callers) {
    if (hold != nullptr && !IsSetChannel(caller.to.channel)) {
      Outbox::NoteNotified(*hold, caller.to.channel);
    }
    // a new Reply holds a Grant
    Grant& grant = std::get<Grant>(ctx_.outbox.NewReply(caller.to).result);
    Describe(granted, request, waiter, hold, &grant);
    AdjustTimesFor(caller, request.sent, &grant);
  }
}

void Grants::CheckDisplaced(Key& key, const Busy& busy) {
  if (!HeldAlone(key) || busy.holders.empty()) return;
  Hold& ours = *key.holds.front();
  if (ours.session->resumable() && busy.holders.front().owner != ours.owner)
    watchdog_.RenewNow(ours);
}

void Grants::OnBusy(Key& key, const KeyRequest& request, Busy busy) {
  const AcquireAttempt& attempt = *request.attempt();
  const bool by_try = attempt.kind == AttemptKind::kTry;
  const bool foreign = std::ranges::any_of(busy.holders, &HolderState::foreign);
  // The first waiter may have a smaller limit, so it must not be passed over for leaving a permit.
  const bool keeps_order = ctx_.options.per_request_limits && !busy.holders.empty() &&
                           RulesOf(busy.holders.front().mode).limited;
  // The store refuses an owner's own hold only if that may have been released before a data loss.
  const bool in_doubt = std::ranges::any_of(busy.holders, [&](const HolderState& holder) {
    return holder.owner == request.ref.owner && !holder.foreign;
  });
  if (attempt.waiter != nullptr &&
      (attempt.kind == AttemptKind::kReplay || (in_doubt && !attempt.waiter->waits()))) {
    return queue_.Respond(*attempt.waiter, HoldInDoubt());
  }
  CheckDisplaced(key, busy);
  Scheduler::NoteRefused(key, request, &busy);
  if (by_try || !busy.holders.empty()) {
    NoteHolders(key, std::move(busy.holders), request.sent, ctx_.now);
  }
  shared_queue_.NoteEntered(key, attempt);
  if (attempt.waiter != nullptr) {
    Waiter& waiter = *attempt.waiter;
    shared_queue_.NoteRefused(waiter, attempt);
    if (queue_.OnRefused(waiter, /*in_grace=*/false)) ctx_.publisher.PublishWaiting(waiter);
  }
  if (key.waiters().empty()) return;
  holds_.NotifyContended(key);
  if (!by_try) return;
  if (busy.handed_to.empty() || busy.handed_to == ctx_.daemon) {
    const absl::Duration until_free = busy.free_in + kAfterExpiry;
    BootTime retry_at =
        ctx_.now + std::min(until_free, foreign ? scheduler_.NextPoll() : limits::kWakeRetry);
    // The attempt counted on a release at this daemon, so it has no entry in the shared queue.
    const BootTime local_until = ExpectsLocalReleaseUntil(key);
    if (request.sent < local_until) retry_at = std::min(retry_at, std::max(local_until, ctx_.now));
    scheduler_.RetryAt(key, retry_at);
  } else {
    if (!keeps_order) shared_queue_.NoteReserved(key, busy.handed_to, busy.free_in);
    scheduler_.RetryAt(key, ctx_.now + (keeps_order ? busy.free_in : limits::kWakeRetry));
  }
  scheduler_.Subscribe(key);
}

void Grants::OnGrace(Key& key, const KeyRequest& request, absl::Duration remaining) {
  remaining = ctx_.NoteGraceResponse(remaining, request.sent);
  Scheduler::NoteRefused(key, request, /*busy=*/nullptr);
  const AcquireAttempt& attempt = *request.attempt();
  shared_queue_.NoteEntered(key, attempt);
  if (attempt.waiter != nullptr && queue_.OnRefused(*attempt.waiter, /*in_grace=*/true)) {
    ctx_.publisher.PublishWaiting(*attempt.waiter);
  }
  if (!key.waiters().empty()) {
    scheduler_.RetryAt(key, ctx_.now + remaining + kAfterExpiry);
  }
}

void Grants::OnFailure(Key& key, const KeyRequest& request, const StoreFailure& failure) {
  const AcquireAttempt& attempt = *request.attempt();
  const bool maybe_applied = request.maybe_applied || failure.maybe_applied;
  if (maybe_applied && attempt.kind != AttemptKind::kReplay) Undo(key, request);
  if (attempt.waiter != nullptr) queue_.Respond(*attempt.waiter, engine::StatusOf(failure));
}

}  // namespace holdfast::engine
