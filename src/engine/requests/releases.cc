// SPDX-License-Identifier: Apache-2.0
#include "src/engine/requests/releases.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "src/base/status.h"
#include "src/engine/api/loss.h"
#include "src/engine/api/store_trouble.h"
#include "src/engine/api/validate.h"
#include "src/engine/holding/claims.h"
#include "src/engine/holding/recent_ops.h"
#include "src/engine/holding/reclaim.h"
#include "src/engine/records/hold_telemetry.h"
#include "src/engine/records/key_holders.h"

namespace holdfast::engine {
namespace {

// Whether this daemon's count is the right one: the store may have lost a re-entry or a release, or
// an abandoned resume has repeated a refused re-entry at another daemon.
bool IsMiscounted(const Hold& hold, const Released& released, const Turn& turn) {
  if (released.unchanged) return false;
  if (hold.reentered && MayBeForgotten(hold, turn)) return true;
  return hold.session->MayHaveSurplusCounts() && released.hold_count >= hold.count;
}

// The store drops a minimum hold only if the acquire that set it is undone. After a re-entry
// somebody else may have used the hold.
bool DropsMinHold(const Release& command, const Hold& hold) {
  return command.undo && !command.nested && !hold.terms->min_hold_op.empty() && !hold.reentered &&
         hold.releasing == 0;
}

// Called once for each release.
void NoteClientRelease(const Hold& hold, bool nested) {
  if (hold.client_count > 0) --hold.client_count;
  hold.outermost_released = !nested;
}

}  // namespace

void Releases::Handle(Release&& command) {
  const Caller caller{command.head.reply_to, command.head.received};
  const Hold* const hold = holds_.Named(command.hold_id);
  const absl::Status claim = CheckClaim(hold, command.name, command.owner);
  // What names a hold rightly was looked at when that was taken.
  const bool is_known = hold != nullptr && claim.ok();
  const absl::Status valid = is_known ? ValidateCommandId(command.command_id) : Validate(command);
  if (!valid.ok()) return outbox_.Reply(caller.to, valid);
  SharedText log_key;
  if (!command.command_id.empty()) {
    log_key =
        CommandLog::ClaimKey(command.hold_id, command.owner, command.name, command.command_id);
    const Retries::Earlier earlier = retries_.Of(log_key, /*digest=*/0, caller, false);
    // The count in a resume includes the releases that it repeats.
    if (earlier.kind != Retries::Earlier::Kind::kNone && is_known && !hold->session->confirmed()) {
      NoteClientRelease(*hold, command.nested);
    }
    if (earlier.kind == Retries::Earlier::Kind::kUnderWay) {
      if (!turn_.store_up) return outbox_.Reply(caller.to, turn_.StoreUnreachable());
      outbox_.Join(steps_.CallersOfRelease(earlier.under_way.release), caller);
    }
    if (earlier.kind != Retries::Earlier::Kind::kNone) return;
  }
  if (!claim.ok()) return outbox_.Reply(caller.to, claim);
  if (hold != nullptr && holds_.IsOver(*hold)) return outbox_.Reply(caller.to, HoldIsOver());
  if (hold != nullptr) NoteClientRelease(*hold, command.nested);
  if (hold != nullptr && DropsMinHold(command, *hold)) {
    steps_.Undo(*hold->key, hold->ref(), hold->terms->min_hold_op, hold, /*granted=*/true);
    holds_.BeginRelease(*hold);
    return outbox_.Reply(caller.to, ReleaseAnswer{0});
  }
  if (hold != nullptr && hold->lost) {
    // Who gives the last of it back has stopped working. An inner release may have crossed the
    // loss.
    const absl::Status lost = LostStatus(hold->loss);
    if (hold->count == 1 && !command.nested) holds_.Acknowledge(*hold);
    return outbox_.Reply(caller.to, lost);
  }
  if (hold != nullptr && command.nested && hold->count == hold->releasing + 1) {
    // The count came from a store that lost a re-entry, or that already had this release.
    return outbox_.Reply(caller.to, ReleaseAnswer{1});
  }
  if (hold == nullptr && !turn_.store_up) {
    return outbox_.Reply(caller.to, turn_.StoreUnreachable());
  }

  ReleaseStep release{.id = turn_.NewRecordId(), .callers = {caller}, .log_key = log_key};
  if (hold != nullptr && !turn_.store_up) {
    outbox_.ReplyAll(release.callers,
                     StatusOf(turn_.store_down, "the daemon will keep retrying the release"));
    release.callers.clear();
  }
  if (!log_key.empty()) log_.Begin(log_key, /*digest=*/0, UnderWay{.release = release.id});
  const Key& key = hold != nullptr ? *hold->key : keys_.Of(command.name);
  // An owner who asked to take the key once more before this does not lose it in between.
  if (const Waiter* nested = queue_.FirstOf(key, command.owner)) steps_.StopYielding(*nested);
  HoldRef ref{std::move(command.name), std::move(command.owner), std::move(command.hold_id), "", 1};
  if (hold != nullptr) {
    ref.session = hold->session->session_id;
    ref.epoch = hold->session->epoch();
  }
  steps_.AddRelease(key, hold, std::move(ref), std::move(release),
                    turn_.OpIdOf("r", command.command_id));
  if (hold != nullptr) holds_.BeginRelease(*hold);
  steps_.Unblock(key);  // the caller wants to know now
}

void Releases::Finish(const ReleaseStep& release, ReleaseAnswer answer) {
  if (!release.log_key.empty()) {
    log_.Finish(release.log_key, LoggedAnswer{answer, turn_.now, 0, {}}, /*pinned=*/false,
                turn_.now);
  }
  outbox_.ReplyAll(release.callers, answer);
}

void Releases::Refuse(const ReleaseStep& release, const absl::Status& why) {
  if (!release.log_key.empty()) log_.Abandon(release.log_key);
  outbox_.ReplyAll(release.callers, why);
}

void Releases::FinishUnknown(const ReleaseStep& release) {
  log_.GiveUp(release.log_key);
  outbox_.ReplyAll(
      release.callers,
      Fail(Reason::kCommandForgotten, "hold_id",
           "the hold ended with this release or earlier; the store's first response was lost"));
}

void Releases::OnReleased(const Key& key, const Step& step, const StoreReply& reply) {
  const Hold* hold = holds_.Find(step.hold);
  const auto* released = std::get_if<Released>(&reply.result);
  const bool failed = std::holds_alternative<StoreFailure>(reply.result);
  if (hold != nullptr && hold->count > 1 && !failed) NoteReleaseOp(step.op_id, *hold);
  if (hold != nullptr && released != nullptr && IsMiscounted(*hold, *released, turn_)) {
    holds_.EndRelease(*hold);
    if (hold->count == 1 && released->hold_count > 0) steps_.GiveBack(*hold->key, hold->ref());
    Finish(*step.release(),
           ReleaseAnswer{released->owner_count - released->hold_count + hold->count - 1});
    return GiveForgotten(*hold);
  }
  if (hold != nullptr) {
    holds_.EndRelease(*hold,
                      released != nullptr ? std::optional(released->hold_count) : std::nullopt);
  }
  if (const auto* gone = std::get_if<HoldGone>(&reply.result)) {
    OnGone(step, *gone, hold);
    return agenda_.NoteMayBeFree(key);
  }
  if (released == nullptr) {
    const auto* failure = std::get_if<StoreFailure>(&reply.result);
    Refuse(*step.release(), failure != nullptr ? StatusOf(*failure) : HoldIsOver());
    // What is stored there now is no lock.
    if (hold != nullptr && !hold->lost) {
      holds_.Lose(*hold, LossReason::kStoreLostIt, /*gone=*/true);
    }
    return;
  }
  Finish(*step.release(), ReleaseAnswer{released->owner_count});
  if (step.hold == 0 && released->hold_count == 0) {
    RecordSessionless(HistoryEvent::Kind::kReleased, key.name, step.ref.owner, step.ref.hold_id,
                      turn_);
  }
  if (hold != nullptr) holds_.SetCount(*hold, released->hold_count);
  if (hold != nullptr && released->hold_count == 0) holds_.Drop(*hold);
  if (hold != nullptr && released->hold_count > 0) ReleaseSurplus(*hold);
  if (released->hold_count == 0) KeyHolders::ForgetInStore(key, step.ref.hold_id);
  if (released->freed) agenda_.NoteMayBeFree(key);
  NoteNextTurn(key, *released);
}

void Releases::OnGone(const Step& step, const HoldGone& gone, const Hold* hold) {
  // An earlier attempt, whose answer was lost, did it: nothing else ends a hold's last count before
  // its lease.
  const bool done_before = hold != nullptr && step.maybe_applied && hold->count == 1 &&
                           !hold->lost && turn_.now < hold->lease_end;
  if (done_before) {
    Finish(*step.release(), ReleaseAnswer{gone.owner_count});
    return holds_.Drop(*hold);
  }
  if (hold != nullptr && MayBeForgotten(*hold, turn_)) {
    Finish(*step.release(), ReleaseAnswer{gone.owner_count + hold->count - 1});
    return GiveForgotten(*hold);
  }
  // Of a bare lease nobody can know: an earlier attempt may have ended it, or its own time.
  if (step.hold == 0 && step.maybe_applied) return FinishUnknown(*step.release());
  Refuse(*step.release(), StatusOf(gone));
  if (step.hold == 0) {
    RecordSessionless(HistoryEvent::Kind::kNotFound, step.ref.name, step.ref.owner,
                      step.ref.hold_id, turn_);
  }
  if (hold != nullptr && !hold->lost) holds_.LoseMissing(*hold, gone);
}

// Nobody else could have had the key since: what is left is put back by the hold's next renewal.
void Releases::GiveForgotten(const Hold& hold) {
  if (hold.count == 1) return holds_.Drop(hold);
  holds_.SetCount(hold, hold.count - 1);
  ReleaseSurplus(hold);
}

void Releases::ReleaseSurplus(const Hold& hold) {
  const bool counted = hold.session->KnowsClientCounts();
  if (!counted || hold.client_count > 0 || !hold.outermost_released || hold.releasing > 0) return;
  steps_.GiveBack(*hold.key, hold.ref());
  holds_.Drop(hold);
}

void Releases::Handle(const ConfirmResume& command) {
  const Session* const session = sessions_.OfChannel(command.channel);
  if (session == nullptr || session->ending()) return;
  std::vector<LocalId> held;
  for (const LocalId id : *session->holds) held.push_back(id);
  for (const LocalId id : held) ReleaseSurplus(*holds_.Find(id));
}

void Releases::NoteNextTurn(const Key& key, const Released& released) {
  if (!released.handed_to.empty()) {
    places_.NoteHandedTo(key, released.handed_to, released.kept_for);
  } else if (released.kept_for > absl::ZeroDuration()) {
    wakeups_.RetryAt(key, turn_.now + released.kept_for);
  }
}

bool Releases::WasForgotten(const Key& key, const Step& undo, const Released& released,
                            const Hold* hold) {
  const auto* what = std::get_if<UndoStep>(&undo.what);
  if (what == nullptr || !released.unchanged) return false;
  // Where the count grew meanwhile by a grant whose answer was lost, an undo that was done shows in
  // `unchanged` only; where the undo's own answer was lost, in the count.
  const bool forgotten =
      hold != nullptr ? released.hold_count >= hold->count : what->granted && !undo.maybe_applied;
  if (!forgotten) return false;
  // So much was taken and given since. Its count is there: the store has said so.
  if (hold != nullptr) {
    holds_.SetCount(*hold, released.hold_count);
    holds_.BeginRelease(*hold);
  }
  steps_.TakeOneOff(key, undo, hold == nullptr ? 0 : hold->id);
  return true;
}

const Hold* Releases::JoinedBy(const Key& key, const Step& undo) const {
  if (!std::holds_alternative<UndoStep>(undo.what)) return nullptr;
  const Session* session = sessions_.Named(undo.ref.session);
  return session == nullptr ? nullptr : holds_.Of(session->id, key, undo.ref.owner);
}

void Releases::OnGivenBack(const Key& key, const Step& step, const StoreReply& reply) {
  const auto* released = std::get_if<Released>(&reply.result);
  const Hold* hold = holds_.Find(step.hold);
  if (hold != nullptr) {
    holds_.EndRelease(*hold);
    ClearRecentOps(*hold);
  }
  if (released != nullptr && WasForgotten(key, step, *released, hold)) return;
  if (hold == nullptr && released != nullptr && !released->unchanged) hold = JoinedBy(key, step);
  if (hold != nullptr && released != nullptr) {
    ClearRecentOps(*hold);
    holds_.SetCount(*hold, released->hold_count);
    if (released->hold_count == 0) holds_.Drop(*hold);
  } else if (hold != nullptr && std::holds_alternative<HoldGone>(reply.result) &&
             MayBeForgotten(*hold, turn_)) {
    GiveForgotten(*hold);
  } else if (hold != nullptr && !hold->lost) {
    holds_.Lose(*hold, LossReason::kStoreLostIt, /*gone=*/true);
  }
  if (released != nullptr) NoteNextTurn(key, *released);
  const bool handed_on = released != nullptr && !released->handed_to.empty();
  if (handed_on) return;
  // An undo says nothing about who else waits; a give-back frees the key either way.
  const bool whole = std::holds_alternative<GiveBackStep>(step.what);
  if (whole || (released != nullptr && released->freed)) agenda_.NoteMayBeFree(key);
}

void Releases::Handle(const engine::Undo& command) {
  if (command.grants.empty()) return;
  // The same of each.
  const SharedText& log_key = command.grants[0].log_key;
  if (!log_key.empty() && !log_.Undo(log_key)) return;
  for (const Grant& grant : command.grants) Undo(grant);
}

void Releases::Undo(const Grant& grant) {
  if (grant.op_id.empty()) return;
  const bool bare = grant.session_id.empty();
  const Hold* hold = bare ? nullptr : holds_.Named(grant.hold_id);
  // Lost meanwhile, and given back then.
  if (!bare && (hold == nullptr || hold->lost || hold->session->ending())) return;
  const uint64_t epoch = bare ? 1 : hold->session->epoch();
  steps_.Undo(keys_.Of(grant.name),
              HoldRef{grant.name, grant.owner, grant.hold_id, grant.session_id, epoch}, grant.op_id,
              hold, /*granted=*/true);
  if (hold != nullptr) holds_.BeginRelease(*hold);
}

}  // namespace holdfast::engine
