// SPDX-License-Identifier: Apache-2.0
#include "src/engine/requests/grants.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/base/status.h"
#include "src/engine/api/store_trouble.h"
#include "src/engine/core/command_tag.h"
#include "src/engine/records/hold_telemetry.h"
#include "src/engine/records/key_holders.h"
#include "src/engine/support/answer_times.h"

namespace holdfast::engine {
namespace {

// A retry a little after the moment when the key should be free.
constexpr absl::Duration kAfterExpiry = absl::Milliseconds(2);

absl::Status StatusOf(const ModeRefused& refused, const Acquire& asked) {
  const LockMode& held = RulesOf(refused.held);
  if (held.limited && asked.mode == refused.held) {
    return Fail(
        Reason::kLimitMismatch, "limit",
        absl::StrCat("the key is held with a limit of ", refused.limit, ", but this request has ",
                     asked.limit, "; all requests must give the same limit"));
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

bool IsGivenBack(const Key& key, absl::string_view hold_id) {
  const StepList& steps = key.steps()->list;
  return std::any_of(steps.begin(), steps.end(), [&](const Step& step) {
    return step.take() == nullptr && step.ref.hold_id == hold_id;
  });
}

// Else another daemon, or an earlier life of this one, ran the command, and may have told so.
bool MayBeOurs(const Step& step, const Granted& granted) {
  return !granted.replayed || step.maybe_applied;
}

// Whether the store has replayed the grant of another command with the same id. The mode is checked
// too, because sessions, re-entries and older releases leave no tag.
bool IsOfOtherCommand(const Granted& granted, const Waiter& waiter) {
  return granted.replayed &&
         (!CanReenter(granted.mode, waiter.command.mode) ||
          WasBegunWithOtherTerms(granted.hold_id, waiter.op_id, waiter.command));
}

HoldRequest RequestOf(const Waiter& waiter, const Session& session) {
  return {.session = session,
          .key = *waiter.key,
          .owner = waiter.command.owner,
          .lease = waiter.lease,
          .feed = waiter.command.feed,
          .limit = waiter.command.limit,
          .op_id = waiter.op_id,
          .note = waiter.command.note,
          .min_hold = waiter.command.min_hold,
          .of_set = waiter.of_set};
}

void Describe(const Granted& granted, const Step& step, const Waiter& waiter, const Hold* hold,
              Grant* grant) {
  if (hold != nullptr) grant->lease_class = hold->lease_class;
  grant->name = step.ref.name;
  grant->owner = step.ref.owner;
  grant->hold_id = granted.hold_id;
  grant->mode = granted.mode;
  grant->token = granted.token;
  grant->hold_count = granted.owner_count;
  grant->lease = granted.lease_remaining;
  if (granted.max_hold_remaining != absl::InfiniteDuration()) {
    grant->max_hold_remaining = granted.max_hold_remaining;
  }
  grant->session_id = waiter.command.session_id;
  grant->new_hold = granted.hold_id == step.ref.hold_id;
  if (MayBeOurs(step, granted)) grant->op_id = step.op_id;
  grant->log_key = waiter.log_key;
}

}  // namespace

void Grants::OnAnswer(const Key& key, const Step& step, StoreReply* reply) {
  const LocalId waiter = step.take()->waiter == nullptr ? 0 : step.take()->waiter->id;
  if (const auto* granted = std::get_if<Granted>(&reply->result)) {
    KeyHolders::NoteTaken(key, true);
    OnGranted(key, step, *granted);
    deadlocks_.AfterGrant(key, step.ref);
  } else if (auto* busy = std::get_if<Busy>(&reply->result)) {
    OnBusy(key, step, std::move(*busy));
    deadlocks_.AfterRefusal(key, waiter);
  } else if (const auto* grace = std::get_if<InGrace>(&reply->result)) {
    OnGrace(key, step, grace->remaining);
  } else if (const auto* failure = std::get_if<StoreFailure>(&reply->result)) {
    OnFailure(key, step, *failure);
  } else if (waiter != 0) {
    queue_.Answer(*step.take()->waiter, StatusOf(*reply, *step.take()->waiter));
  }
}

void Grants::Undo(const Key& key, const Step& step) {
  steps_.Undo(key, step.ref, step.op_id, /*hold=*/nullptr, /*granted=*/false);
}

void Grants::OnGranted(const Key& key, const Step& step, const Granted& granted) {
  const TakeStep& take = *step.take();
  if (take.waiter == nullptr) {
    if (take.kind != TakeKind::kReplay && MayBeOurs(step, granted)) Undo(key, step);
    return;
  }
  const Waiter& waiter = *take.waiter;
  if (IsOfOtherCommand(granted, waiter)) return queue_.Answer(waiter, CommandMismatch());
  if (take.kind != TakeKind::kReplay && IsSpoilt(waiter, step, granted)) return;
  holds_.LoseReplaced(key, step.ref.owner, granted.mode);
  Tell(waiter, step, granted);
  if (take.kind != TakeKind::kReplay) places_.NoteGranted(waiter, take, granted);
  queue_.Remove(waiter);
  AttendWaiters(key, step.ref.owner, granted);
}

const Hold& Grants::OnTakenOver(const Session& session, const Key& key, const KnownHold& known,
                                absl::Duration lease, const Granted& granted, BootTime sent) {
  // No other hold counts as replaced: this one can be stale data, which a reclaim will replace.
  const Hold& hold = holds_.Record({.session = session,
                                    .key = key,
                                    .owner = known.owner,
                                    .lease = lease,
                                    .feed = known.feed,
                                    .limit = known.limit,
                                    .taken_over = true},
                                   granted, sent);
  watchdog_.Watch(hold, sent, granted.note);
  KeyHolders::NoteTaken(key, true);
  agenda_.NoteChange(key);
  AttendWaiters(key, known.owner, granted);
  deadlocks_.AfterGrant(key, hold.ref());
  return hold;
}

void Grants::AttendWaiters(const Key& key, const SharedText& owner, const Granted& granted) {
  scheduler_.NoteTaken(key);
  KeyHolders::NoteInStore(key, {}, key.in_store()->asked);
  agenda_.NoteTried(key);
  // The owner's next one need not wait behind others for a key that it holds.
  if (const Waiter* nested = queue_.FirstOf(key, owner);
      nested != nullptr && nested->steps->empty()) {
    steps_.AddTake(*nested, TakeKind::kProbe);
  }
  const Waiter* const next = key.queue()->head();
  if (next == nullptr) return;
  // It may hold beside the one who was just granted.
  const bool fits = granted.more_fit && CanJoin(granted.mode, next->command.mode);
  if (fits) return agenda_.NoteMayBeFree(key);
  const absl::Duration until_free = granted.lease_remaining + kAfterExpiry;
  // The next attempt enters the shared queue, and has a release at another daemon announced.
  const BootTime local_until = ExpectsLocalReleaseUntil(key);
  absl::Duration pause = local_until.is_infinite() ? limits::kWakeRetry : kLocalReleaseWindow;
  if (HeldAlone(key) && local_until <= turn_.now) pause = absl::ZeroDuration();
  wakeups_.RetryAt(key, turn_.now + std::min(until_free, pause));
  wakeups_.Subscribe(key);
  holds_.TellContended(key);
}

bool Grants::IsSpoilt(const Waiter& waiter, const Step& step, const Granted& granted) {
  const Key& key = *waiter.key;
  const BootTime lease_end = step.sent + granted.lease_remaining;
  const Hold* hold = holds_.Of(waiter.session, key, step.ref.owner);
  const bool lost = granted.revoked.has_value() || (hold != nullptr && hold->lost);
  const bool too_late = lease_end - SafetyMargin(waiter.lease) <= turn_.now;
  // It joined a hold that this engine is giving back behind it, and none that its session brings.
  const bool joined_ended = waiter.session != 0 && granted.hold_id != step.ref.hold_id &&
                            holds_.Named(granted.hold_id) == nullptr &&
                            (!waiter.takes_up || IsGivenBack(key, granted.hold_id));
  const bool orphan = queue_.IsOrphan(waiter);
  if (!too_late && !joined_ended && !lost && !orphan) return false;
  if (MayBeOurs(step, granted)) Undo(key, step);
  if (lost) {
    if (hold != nullptr) watchdog_.CutLease(*hold, {});
    queue_.Answer(waiter, Fail(Reason::kLeaseExpired, "owner",
                               "the owner's hold of this key was lost during the request"));
  } else if (orphan) {
    queue_.Answer(waiter, absl::UnavailableError("the session has no stream; resume it first"));
  } else if (joined_ended || (waiter.waits() && waiter.deadline > turn_.now)) {
    // A long outage has outlasted that hold's release. Each attempt would join and extend it again.
    if (joined_ended && !IsGivenBack(key, granted.hold_id) &&
        !sessions_.Find(waiter.session)->resumed()) {
      HoldRef ended = step.ref;
      ended.hold_id = granted.hold_id;
      steps_.GiveBack(key, std::move(ended));
    }
    steps_.AddTake(waiter, step.take()->kind);
  } else {
    queue_.Answer(waiter, engine::StatusOf(StoreFailure{StoreFailureKind::kUnreachable, false,
                                                        "its response came too late"}));
  }
  return true;
}

void Grants::Tell(const Waiter& waiter, const Step& step, const Granted& granted) {
  const Hold* hold = nullptr;
  if (waiter.session != 0) {
    hold = &holds_.Record(RequestOf(waiter, *sessions_.Find(waiter.session)), granted, step.sent);
    watchdog_.Watch(*hold, step.sent, granted.note);
    // Little may be left of a lease that another daemon began.
    const bool began_elsewhere = granted.replayed && waiter.takes_up;
    // The confirmation came before this response, so it did not move the hold to the new epoch.
    const bool unfenced = hold->session->confirmed() && step.ref.epoch != hold->session->epoch();
    if (began_elsewhere || unfenced) watchdog_.RenewNow(*hold);
  }
  if (waiter.is_whole_request()) {
    turn_.telemetry.CountGrant(step.ref.name.ns, waiter.command.head.received, turn_.now);
    if (hold == nullptr) {
      RecordSessionless(HistoryEvent::Kind::kGranted, step.ref.name, step.ref.owner,
                        granted.hold_id, turn_, granted.token, waiter.command.note);
    }
  }
  if (!waiter.log_key.empty()) {
    LoggedAnswer logged{Grant(), step.sent, hold == nullptr ? 0 : hold->id, {}};
    Describe(granted, step, waiter, hold, &std::get<Grant>(logged.answer));
    retries_.Finish(waiter.log_key, std::move(logged), hold, waiter.callers.size());
  }
  for (const Caller& caller : waiter.callers) {
    if (hold != nullptr && !IsTheEngine(caller.to.channel)) {
      outbox_.NoteTold(*hold, caller.to.channel);
    }
    Grant& told = std::get<Grant>(outbox_.NewReply(caller.to).result);  // as which each begins
    Describe(granted, step, waiter, hold, &told);
    CountFor(caller, step.sent, &told);
  }
}

void Grants::CheckDisplaced(const Key& key, const Busy& busy) {
  if (!HeldAlone(key) || busy.holders.empty()) return;
  const Hold& ours = *key.holds->front();
  if (ours.session->resumable() && busy.holders.front().owner != ours.owner)
    watchdog_.RenewNow(ours);
}

void Grants::OnBusy(const Key& key, const Step& step, Busy busy) {
  const TakeStep& take = *step.take();
  const bool by_first = take.kind == TakeKind::kTry;
  const bool foreign = std::ranges::any_of(busy.holders, &HolderState::foreign);
  CheckDisplaced(key, busy);
  if (by_first || !busy.holders.empty()) {
    KeyHolders::NoteInStore(key, std::move(busy.holders), step.sent);
  }
  places_.NoteEntered(key, take);
  if (take.waiter != nullptr) {
    queue_.NoteGrace(*take.waiter, false);
    places_.NoteRefused(*take.waiter, take);
    if (take.waiter->waits() && take.waiter->in_line) {
      if (queue_.BeginWait(*take.waiter)) announcer_.TellWaiting(*take.waiter);
    } else {
      queue_.Answer(*take.waiter, queue_.Refusal(*take.waiter, NotAcquiredReason::kBusy));
    }
  }
  if (key.queue()->waiters.empty()) return;
  holds_.TellContended(key);
  if (!by_first) return;
  if (busy.handed_to.empty() || busy.handed_to == turn_.daemon) {
    const absl::Duration until_free = busy.free_in + kAfterExpiry;
    BootTime retry_at =
        turn_.now + std::min(until_free, foreign ? wakeups_.NextPoll() : limits::kWakeRetry);
    // The attempt counted on a release at this daemon, so it has no entry in the shared queue.
    const BootTime local_until = ExpectsLocalReleaseUntil(key);
    if (step.sent < local_until) retry_at = std::min(retry_at, std::max(local_until, turn_.now));
    wakeups_.RetryAt(key, retry_at);
  } else {
    places_.NoteHandedTo(key, busy.handed_to, busy.free_in);
    wakeups_.RetryAt(key, turn_.now + limits::kWakeRetry);
  }
  wakeups_.Subscribe(key);
}

void Grants::OnGrace(const Key& key, const Step& step, absl::Duration remaining) {
  turn_.NoteGrace(remaining);
  const TakeStep& take = *step.take();
  places_.NoteEntered(key, take);
  if (take.waiter != nullptr) {
    queue_.NoteGrace(*take.waiter, true);
    if (take.waiter->waits() && take.waiter->in_line) {
      if (queue_.BeginWait(*take.waiter)) announcer_.TellWaiting(*take.waiter);
    } else {
      queue_.Answer(*take.waiter, turn_.InGrace());
    }
  }
  if (!key.queue()->waiters.empty()) {
    wakeups_.RetryAt(key, turn_.now + remaining + kAfterExpiry);
  }
}

void Grants::OnFailure(const Key& key, const Step& step, const StoreFailure& failure) {
  const TakeStep& take = *step.take();
  const bool maybe_applied = step.maybe_applied || failure.maybe_applied;
  if (maybe_applied && take.kind != TakeKind::kReplay) Undo(key, step);
  if (take.waiter != nullptr) queue_.Answer(*take.waiter, engine::StatusOf(failure));
}

}  // namespace holdfast::engine
