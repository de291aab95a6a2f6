// SPDX-License-Identifier: Apache-2.0
#include "src/engine/requests/renewals.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/errors.h"
#include "src/engine/api/hold_id.h"
#include "src/engine/api/validate.h"
#include "src/engine/holding/reclaim.h"
#include "src/engine/records/hold_telemetry.h"

namespace holdfast::engine {
namespace {

// Tells a renewal from a release under the same command_id.
constexpr uint64_t kDigest = 1;

}  // namespace

absl::Status Renewals::CheckRenewal(const Renew& command, Hold* hold) {
  if (absl::Status claim = CheckClaim(hold, command.name, command.owner); !claim.ok()) return claim;
  if (hold != nullptr && holds_.IsOver(*hold)) return HoldIsOver();
  if (hold != nullptr && hold->lost) return LostStatus(hold->loss);
  if (hold != nullptr && hold->being_released()) return HoldIsOver();
  return ctx_.store_up ? absl::OkStatus() : ctx_.StoreUnreachable();
}

void Renewals::Handle(const Renew& command) {
  const Caller caller{command.head.reply_to, command.head.received};
  if (absl::Status valid = Validate(command, ctx_.options); !valid.ok()) {
    return ctx_.outbox.Reply(caller.to, valid);
  }
  SharedText log_key;
  if (!command.command_id.empty()) {
    log_key =
        CommandLog::ClaimKey(command.hold_id, command.owner, command.name, command.command_id);
    const bool sessionless = holds_.Named(command.hold_id) == nullptr;
    const Retries::Earlier earlier = retries_.Of(log_key, kDigest, caller, sessionless);
    if (earlier.kind == Retries::Earlier::Kind::kInStore) return ReadRemainingLease(command);
    if (earlier.kind == Retries::Earlier::Kind::kInProgress) {
      ctx_.outbox.Join(ctx_.outbox.CallersOfRenewal(earlier.in_progress.renewal), caller);
    }
    if (earlier.kind != Retries::Earlier::Kind::kNone) return;
  }
  Hold* hold = holds_.Named(command.hold_id);
  if (const absl::Status can = CheckRenewal(command, hold); !can.ok()) {
    return ctx_.outbox.Reply(caller.to, can);
  }
  RenewOp op;
  op.lease =
      command.lease.value_or(std::min(LeaseOfHoldId(command.hold_id), ctx_.options.max_lease));
  op.hold = HoldRef{command.name, command.owner, command.hold_id, "", 1};
  if (hold != nullptr) {
    op.hold = hold->ref();
    op.mode = hold->mode;
    op.lease = command.lease.value_or(hold->lease());
    op.note = hold->renewal.note;
  }
  ForClientRenewal purpose{hold == nullptr ? 0 : hold->id, {caller}, log_key};
  if (hold == nullptr) purpose.sessionless = op.hold;
  const uint64_t request = ctx_.outbox.Request(std::move(op), std::move(purpose));
  if (!log_key.empty()) ctx_.command_log.Begin(log_key, kDigest, InProgress{.renewal = request});
}

void Renewals::ReadRemainingLease(const Renew& command) {
  AcquireOp ask;
  ask.hold = HoldRef{command.name, command.owner, command.hold_id, "", 1};
  ask.operation = operation::Replay{};
  ask.lease = limits::kDefaultLease;
  ask.op_id = ctx_.NewOpId();
  ctx_.outbox.Request(
      std::move(ask),
      ForClientRenewal{0, {Caller{command.head.reply_to, command.head.received}}, ""});
}

void Renewals::OnReply(ForClientRenewal renewal, BootTime sent, const StoreReply& reply) {
  if (const auto* renewed = std::get_if<Renewed>(&reply.result)) {
    return OnRenewed(std::move(renewal), sent, *renewed);
  }
  if (const auto* left = std::get_if<Granted>(&reply.result)) {
    return OnRenewed(std::move(renewal), sent, {left->lease_remaining, left->max_hold_remaining});
  }
  if (!renewal.log_key.empty()) ctx_.command_log.Abandon(renewal.log_key);
  if (std::holds_alternative<Busy>(reply.result)) {
    return ctx_.outbox.ReplyAll(renewal.callers, HoldInDoubt());
  }
  if (const auto* grace = std::get_if<InGrace>(&reply.result)) {
    return ctx_.outbox.ReplyAll(
        renewal.callers,
        FailRetryable(Reason::kGracePeriod, "the store cannot confirm the renewal yet; renew again",
                      std::min(grace->remaining, limits::kMinLease)));
  }
  const auto* failure = std::get_if<StoreFailure>(&reply.result);
  const auto* gone = std::get_if<HoldGone>(&reply.result);
  if (gone != nullptr && !renewal.reclaims && TryReclaim(renewal)) return;
  if (const HoldRef& ref = renewal.sessionless; gone != nullptr && !ref.hold_id.empty()) {
    RecordSessionless(HistoryEvent::Kind::kNotFound, ref.name, ref.owner, ref.hold_id, ctx_);
  }
  ctx_.outbox.ReplyAll(renewal.callers, gone != nullptr      ? StatusOf(*gone)
                                        : failure != nullptr ? StatusOf(*failure)
                                                             : HoldIsOver());
  Hold* hold = holds_.Find(renewal.hold);
  if (hold == nullptr || hold->lost || hold->being_released()) return;
  const bool no_lock = failure != nullptr && failure->kind == StoreFailureKind::kWrongType;
  if (gone != nullptr || no_lock) holds_.Lose(*hold, LossReason::kStoreLostIt, /*gone=*/true);
}

bool Renewals::TryReclaim(ForClientRenewal& renewal) {
  const Hold* hold = holds_.Find(renewal.hold);
  if (hold == nullptr || hold->releasing > 0 || !MayBeForgotten(*hold, ctx_)) return false;
  const SharedText log_key = renewal.log_key;
  renewal.reclaims = true;
  const uint64_t request = ctx_.outbox.Request(ReclaimOpFor(*hold, ctx_), std::move(renewal));
  if (!log_key.empty()) ctx_.command_log.Begin(log_key, kDigest, InProgress{.renewal = request});
  return true;
}

void Renewals::OnRenewed(ForClientRenewal renewal, BootTime sent, const Renewed& renewed) {
  Hold* hold = holds_.Find(renewal.hold);
  if (hold != nullptr && holds_.IsOver(*hold)) hold = nullptr;
  if (renewal.hold != 0) {
    // The client must not rely on an extension that came after the loss. A hold without a record
    // has been released as a whole.
    const bool was_lost = hold != nullptr && hold->lost;
    if (hold == nullptr || was_lost || !watchdog_.Extend(*hold, sent, renewed)) {
      if (!renewal.log_key.empty()) ctx_.command_log.Abandon(renewal.log_key);
      if (was_lost) return watchdog_.CutLease(*hold, std::move(renewal.callers));
      return ctx_.outbox.ReplyAll(renewal.callers,
                                  hold == nullptr ? HoldIsOver() : LostStatus(LossReason::kForced));
    }
    watchdog_.Arm(*hold);
  }
  RenewAnswer answer{renewed.lease_remaining, absl::ZeroDuration(), std::nullopt};
  if (renewed.max_hold_remaining != absl::InfiniteDuration()) {
    answer.max_hold_remaining = renewed.max_hold_remaining;
  }
  if (!renewal.log_key.empty()) {
    ctx_.command_log.Finish(renewal.log_key, LoggedAnswer{answer, sent, renewal.hold, {}},
                            /*pinned=*/false, ctx_.now);
  }
  for (const Caller& caller : renewal.callers) {
    ctx_.outbox.Reply(caller.to, ResponseFor(caller, answer, sent));
  }
}

Hold* Renewals::OwnHold(const CommandHead& head, const SharedText& hold_id) const {
  Hold* hold = holds_.Named(hold_id);
  const Session* session = ctx_.sessions.OfChannel(head.reply_to.channel);
  const bool own = session != nullptr && hold != nullptr && hold->session == session;
  return own ? hold : nullptr;
}

void Renewals::Handle(const Feed& command) {
  const ReplyTo to = command.head.reply_to;
  if (absl::Status valid = ValidateHoldId(command.hold_id); !valid.ok()) {
    return ctx_.outbox.Reply(to, valid);
  }
  Hold* hold = OwnHold(command.head, command.hold_id);
  if (hold == nullptr || holds_.IsOver(*hold)) return ctx_.outbox.Reply(to, HoldIsOver());
  if (hold->lost) return ctx_.outbox.Reply(to, LostStatus(hold->loss));
  holds_.Feed(*hold);
  ctx_.outbox.Reply(to, FeedAnswer{});
}

void Renewals::Handle(const LostAck& command) {
  const ReplyTo to = command.head.reply_to;
  if (absl::Status valid = ValidateHoldId(command.hold_id); !valid.ok()) {
    return ctx_.outbox.Reply(to, valid);
  }
  // This also applies if only the client's own clock has ended the hold.
  if (Hold* hold = OwnHold(command.head, command.hold_id)) {
    holds_.Acknowledge(*hold);
  }
  ctx_.outbox.Reply(to, LostAckAnswer{});
}

}  // namespace holdfast::engine
