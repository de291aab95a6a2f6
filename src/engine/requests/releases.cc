// SPDX-License-Identifier: Apache-2.0
#include "src/engine/requests/releases.h"

#include <utility>
#include <vector>

#include "src/base/status.h"
#include "src/engine/api/errors.h"
#include "src/engine/api/validate.h"
#include "src/engine/holding/reclaim.h"
#include "src/engine/records/hold_telemetry.h"
#include "src/engine/records/job_telemetry.h"
#include "src/engine/records/key_holders.h"

namespace holdfast::engine {
namespace {

// Whether this daemon's count is the right one: the store may have lost a re-entry or a release, or
// an abandoned resume has repeated a refused re-entry at another daemon.
bool IsMiscounted(const Hold& hold, const Released& released, const Environment& env) {
  if (released.unchanged) return false;
  if (hold.reentered && MayBeForgotten(hold, env)) return true;
  return hold.session->MayHaveSurplusCounts() && released.hold_count >= hold.count;
}

// The store drops a minimum hold only if the acquire that set it is undone. After a re-entry
// another caller may have used the hold.
bool DropsMinHold(const Release& command, const Hold& hold) {
  return command.undo && !command.nested && !hold.details->min_hold_op.empty() && !hold.reentered &&
         hold.releasing == 0;
}

// Until its client confirms a resume, an undo cannot reach the hold (session/epochs.h). The count
// that it leaves ends with the client's last release, and a renewal shows any real loss.
bool WasUndoFencedOut(const Hold& hold, const StoreReply& reply) {
  const auto* const gone = std::get_if<HoldGone>(&reply.result);
  return gone != nullptr && gone->owner_count > 0 && !hold.session->confirmed() &&
         hold.client_count > 0;
}

// Called once for each release.
void NoteClientRelease(Hold& hold, bool nested) {
  if (hold.client_count > 0) --hold.client_count;
  hold.outermost_released = !nested;
}

}  // namespace

void Releases::Handle(Release&& command) {
  const Caller caller{command.head.reply_to, command.head.received};
  Hold* const hold = holds_.Named(command.hold_id);
  const absl::Status claim = CheckClaim(hold, command.name, command.owner);
  // The key, owner and hold id of a known hold were validated with its acquire.
  const bool is_known = hold != nullptr && claim.ok();
  const absl::Status valid = is_known ? ValidateCommandId(command.command_id) : Validate(command);
  if (!valid.ok()) return ctx_.outbox.Reply(caller.to, valid);
  SharedText log_key;
  if (!command.command_id.empty()) {
    log_key =
        CommandLog::ClaimKey(command.hold_id, command.owner, command.name, command.command_id);
    const Retries::Earlier earlier = retries_.Of(log_key, /*digest=*/0, caller, false);
    // The count in a resume includes the releases that it repeats.
    if (earlier.kind != Retries::Earlier::Kind::kNone && is_known && !hold->session->confirmed()) {
      NoteClientRelease(*hold, command.nested);
    }
    if (earlier.kind == Retries::Earlier::Kind::kInProgress) {
      if (!ctx_.store_up) return ctx_.outbox.Reply(caller.to, ctx_.StoreUnreachable());
      ctx_.outbox.Join(ctx_.requests.CallersOfRelease(earlier.in_progress.release), caller);
    }
    if (earlier.kind != Retries::Earlier::Kind::kNone) return;
  }
  if (!claim.ok()) return ctx_.outbox.Reply(caller.to, claim);
  if (hold != nullptr && holds_.IsOver(*hold)) return ctx_.outbox.Reply(caller.to, HoldIsOver());
  if (hold != nullptr) NoteClientRelease(*hold, command.nested);
  if (hold != nullptr) NoteJobRelease(command, *hold);
  if (hold != nullptr && DropsMinHold(command, *hold)) {
    ctx_.requests.AddUndo(*hold->key, hold->ref(), hold->details->min_hold_op, hold,
                          /*granted=*/true);
    holds_.BeginRelease(*hold);
    return ctx_.outbox.Reply(caller.to, ReleaseAnswer{0});
  }
  if (hold != nullptr && hold->lost) {
    // A client that releases the last count has stopped working. An inner release may have crossed
    // the loss.
    const absl::Status lost = LostStatus(hold->loss);
    if (hold->count == 1 && !command.nested) holds_.Acknowledge(*hold);
    return ctx_.outbox.Reply(caller.to, lost);
  }
  if (hold != nullptr && command.nested && hold->count == hold->releasing + 1) {
    // The count came from a store that lost a re-entry, or that already had this release.
    return ctx_.outbox.Reply(caller.to, ReleaseAnswer{1});
  }
  if (hold == nullptr && !ctx_.store_up) {
    return ctx_.outbox.Reply(caller.to, ctx_.StoreUnreachable());
  }

  ReleaseOne release{.id = ctx_.NewRecordId(),
                     .callers = {caller},
                     .log_key = log_key,
                     .exit_code = command.exit_code};
  if (hold != nullptr && !ctx_.store_up) {
    ctx_.outbox.ReplyAll(release.callers,
                         StatusOf(ctx_.store_down, "the daemon will keep retrying the release"));
    release.callers.clear();
  }
  if (!log_key.empty())
    ctx_.command_log.Begin(log_key, /*digest=*/0, InProgress{.release = release.id});
  Key& key = hold != nullptr ? *hold->key : ctx_.keys.FindOrAdd(command.name);
  // A re-entry that the owner requested earlier goes first, so that the key is not free in between.
  if (Waiter* nested = queue_.FirstOf(key, command.owner)) ctx_.requests.RaisePriority(*nested);
  HoldRef ref{std::move(command.name), std::move(command.owner), std::move(command.hold_id), "", 1};
  if (hold != nullptr) {
    ref.session = hold->session->session_id;
    ref.epoch = hold->session->epoch();
  }
  ctx_.requests.AddRelease(key, hold, std::move(ref), std::move(release),
                           ctx_.OpIdOf("r", command.command_id));
  if (hold != nullptr) holds_.BeginRelease(*hold);
  KeyRequests::Unblock(key);  // a release does not wait for the key's backoff
}

void Releases::Finish(const ReleaseOne& release, ReleaseAnswer answer) {
  if (!release.log_key.empty()) {
    ctx_.command_log.Finish(release.log_key, LoggedAnswer{answer, ctx_.now, 0, {}},
                            /*pinned=*/false, ctx_.now);
  }
  ctx_.outbox.ReplyAll(release.callers, answer);
}

void Releases::Refuse(const ReleaseOne& release, const absl::Status& why) {
  if (!release.log_key.empty()) ctx_.command_log.Abandon(release.log_key);
  ctx_.outbox.ReplyAll(release.callers, why);
}

void Releases::FinishUnknown(const ReleaseOne& release) {
  ctx_.command_log.GiveUp(release.log_key);
  ctx_.outbox.ReplyAll(
      release.callers,
      Fail(Reason::kCommandForgotten, "hold_id",
           "the hold ended with this release or earlier; the store's first response was lost"));
}

void Releases::OnReleased(Key& key, const KeyRequest& request, const StoreReply& reply) {
  Hold* hold = holds_.Find(request.hold);
  const auto* released = std::get_if<Released>(&reply.result);
  const bool failed = std::holds_alternative<StoreFailure>(reply.result);
  if (hold != nullptr && hold->count > 1 && !failed) NoteReleaseOp(request.op_id, *hold);
  if (hold != nullptr && released != nullptr && IsMiscounted(*hold, *released, ctx_)) {
    holds_.EndRelease(*hold);
    if (hold->count == 1 && released->hold_count > 0)
      ctx_.requests.AddCleanup(*hold->key, hold->ref());
    Finish(*request.release(),
           ReleaseAnswer{released->owner_count - released->hold_count + hold->count - 1});
    return ReleaseForgotten(*hold);
  }
  if (hold != nullptr) {
    holds_.EndRelease(*hold,
                      released != nullptr ? std::optional(released->hold_count) : std::nullopt);
  }
  if (const auto* gone = std::get_if<HoldGone>(&reply.result)) {
    OnGone(request, *gone, hold);
    return ctx_.agenda.NoteMayBeFree(key);
  }
  if (released == nullptr) {
    const auto* failure = std::get_if<StoreFailure>(&reply.result);
    Refuse(*request.release(), failure != nullptr ? StatusOf(*failure) : HoldIsOver());
    // The store has something other than a lock under this key now.
    if (hold != nullptr && !hold->lost) {
      holds_.Lose(*hold, LossReason::kStoreLostIt, /*gone=*/true);
    }
    return;
  }
  Finish(*request.release(), ReleaseAnswer{released->owner_count});
  if (request.hold == 0 && released->hold_count == 0) {
    const std::optional<uint32_t> exit_code = request.release()->exit_code;
    RecordSessionless(HistoryEvent::Kind::kReleased, key.name, request.ref.owner,
                      request.ref.hold_id, ctx_, /*token=*/0, /*note=*/{}, exit_code);
  }
  if (hold != nullptr) holds_.SetCount(*hold, released->hold_count);
  if (hold != nullptr && released->hold_count == 0) holds_.Drop(*hold);
  if (hold != nullptr && released->hold_count > 0) ReleaseSurplus(*hold);
  if (released->hold_count == 0) ForgetHolder(key, request.ref.hold_id);
  if (released->freed) ctx_.agenda.NoteMayBeFree(key);
  NoteReservation(key, *released);
}

void Releases::OnGone(const KeyRequest& request, const HoldGone& gone, Hold* hold) {
  // An earlier attempt succeeded, and its response was lost. Nothing else ends a hold's last count
  // before its lease.
  const bool done_before = hold != nullptr && request.maybe_applied && hold->count == 1 &&
                           !hold->lost && ctx_.now < hold->lease_end;
  if (done_before) {
    Finish(*request.release(), ReleaseAnswer{gone.owner_count});
    return holds_.Drop(*hold);
  }
  if (hold != nullptr && MayBeForgotten(*hold, ctx_)) {
    Finish(*request.release(), ReleaseAnswer{gone.owner_count + hold->count - 1});
    return ReleaseForgotten(*hold);
  }
  // A sessionless lock may have been ended by an earlier attempt or by its lease.
  if (request.hold == 0 && request.maybe_applied) return FinishUnknown(*request.release());
  Refuse(*request.release(), StatusOf(gone));
  if (request.hold == 0) {
    RecordSessionless(HistoryEvent::Kind::kNotFound, request.ref.name, request.ref.owner,
                      request.ref.hold_id, ctx_);
  }
  if (hold != nullptr && !hold->lost) holds_.LoseMissing(*hold, gone);
}

// The key has not been granted since the data loss. The hold's next renewal reclaims the counts
// that remain.
void Releases::ReleaseForgotten(Hold& hold) {
  if (hold.count == 1) return holds_.Drop(hold);
  holds_.SetCount(hold, hold.count - 1);
  ReleaseSurplus(hold);
}

void Releases::ReleaseSurplus(Hold& hold) {
  const bool counted = hold.session->KnowsClientCounts();
  if (!counted || hold.client_count > 0 || !hold.outermost_released || hold.releasing > 0) return;
  ctx_.requests.AddCleanup(*hold.key, hold.ref());
  holds_.Drop(hold);
}

void Releases::Handle(const ConfirmResume& command) {
  const Session* const session = ctx_.sessions.OfChannel(command.channel);
  if (session == nullptr || session->ending()) return;
  std::vector<LocalId> held;
  for (const LocalId id : session->holds) held.push_back(id);
  for (const LocalId id : held) ReleaseSurplus(holds_.Get(id));
}

void Releases::NoteReservation(Key& key, const Released& released) {
  if (!released.handed_to.empty()) {
    shared_queue_.NoteReserved(key, released.handed_to, released.kept_for);
  } else if (released.kept_for > absl::ZeroDuration()) {
    scheduler_.RetryAt(key, ctx_.now + released.kept_for);
  }
}

bool Releases::WasForgotten(Key& key, const KeyRequest& undo, const Released& released,
                            Hold* hold) {
  const auto* what = std::get_if<UndoGrant>(&undo.what);
  if (what == nullptr || !released.unchanged) return false;
  // The count alone cannot show a successful undo if a grant with a lost response has raised it, so
  // `unchanged` is needed. `unchanged` alone cannot if the undo's own response was lost, so the
  // count is needed.
  const bool forgotten =
      hold != nullptr ? released.hold_count >= hold->count : what->granted && !undo.maybe_applied;
  if (!forgotten) return false;
  // Later ops have displaced it from the store's memory, but the store has confirmed its count.
  if (hold != nullptr) {
    holds_.SetCount(*hold, released.hold_count);
    holds_.BeginRelease(*hold);
  }
  ctx_.requests.AddForgottenUndo(key, undo, hold == nullptr ? 0 : hold->id);
  return true;
}

Hold* Releases::JoinedBy(const Key& key, const KeyRequest& undo) const {
  if (!std::holds_alternative<UndoGrant>(undo.what)) return nullptr;
  const Session* session = ctx_.sessions.Named(undo.ref.session);
  return session == nullptr ? nullptr : Holds::Of(session->id, key, undo.ref.owner);
}

void Releases::OnCleanup(Key& key, const KeyRequest& request, const StoreReply& reply) {
  const auto* released = std::get_if<Released>(&reply.result);
  Hold* hold = holds_.Find(request.hold);
  if (hold != nullptr) {
    holds_.EndRelease(*hold);
    ClearRecentOps(*hold);
  }
  if (released != nullptr && WasForgotten(key, request, *released, hold)) return;
  if (hold == nullptr && released != nullptr && !released->unchanged) hold = JoinedBy(key, request);
  if (hold != nullptr && released != nullptr) {
    ClearRecentOps(*hold);
    holds_.SetCount(*hold, released->hold_count);
    if (released->hold_count == 0) holds_.Drop(*hold);
  } else if (hold != nullptr && std::holds_alternative<HoldGone>(reply.result) &&
             MayBeForgotten(*hold, ctx_)) {
    ReleaseForgotten(*hold);
  } else if (hold != nullptr && !hold->lost && !WasUndoFencedOut(*hold, reply)) {
    holds_.Lose(*hold, LossReason::kStoreLostIt, /*gone=*/true);
  }
  if (released != nullptr) NoteReservation(key, *released);
  const bool handed_on = released != nullptr && !released->handed_to.empty();
  if (handed_on) return;
  // A cleanup always wakes the waiters. An undo does so only if the store says that it freed the
  // key.
  const bool whole = std::holds_alternative<Cleanup>(request.what);
  if (whole || (released != nullptr && released->freed)) ctx_.agenda.NoteMayBeFree(key);
}

void Releases::Handle(const engine::Undo& command) {
  if (command.grants.empty()) return;
  // All grants of a command have the same key.
  const SharedText& log_key = command.grants[0].log_key;
  if (!log_key.empty() && !ctx_.command_log.Undo(log_key)) return;
  for (const Grant& grant : command.grants) Undo(grant);
}

void Releases::Undo(const Grant& grant) {
  if (grant.op_id.empty()) return;
  const bool sessionless = grant.session_id.empty();
  Hold* hold = sessionless ? nullptr : holds_.Named(grant.hold_id);
  // A hold that was lost meanwhile is cleaned up as such.
  if (!sessionless && (hold == nullptr || hold->lost || hold->session->ending())) return;
  const uint64_t epoch = sessionless ? 1 : hold->session->epoch();
  ctx_.requests.AddUndo(ctx_.keys.FindOrAdd(grant.name),
                        HoldRef{grant.name, grant.owner, grant.hold_id, grant.session_id, epoch},
                        grant.op_id, hold, /*granted=*/true);
  if (hold != nullptr) holds_.BeginRelease(*hold);
}

}  // namespace holdfast::engine
