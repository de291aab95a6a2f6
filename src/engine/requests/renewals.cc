// SPDX-License-Identifier: Apache-2.0
#include "src/engine/requests/renewals.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/hold_id.h"
#include "src/engine/api/loss.h"
#include "src/engine/api/store_trouble.h"
#include "src/engine/api/validate.h"
#include "src/engine/holding/claims.h"
#include "src/engine/holding/reclaim.h"
#include "src/engine/records/hold_telemetry.h"
#include "src/engine/support/answer_times.h"

namespace holdfast::engine {
namespace {

// Tells a renewal from a release under the same command_id.
constexpr uint64_t kDigest = 1;

}  // namespace

absl::Status Renewals::CheckRenewal(const Renew& command, const Hold* hold) {
  if (absl::Status claim = CheckClaim(hold, command.name, command.owner); !claim.ok()) return claim;
  if (hold != nullptr && holds_.IsOver(*hold)) return HoldIsOver();
  if (hold != nullptr && hold->lost) return LostStatus(hold->loss);
  if (hold != nullptr && hold->being_released()) return HoldIsOver();
  return turn_.store_up ? absl::OkStatus() : turn_.StoreUnreachable();
}

void Renewals::Handle(const Renew& command) {
  const Caller caller{command.head.reply_to, command.head.received};
  if (absl::Status valid = Validate(command, turn_.options); !valid.ok()) {
    return outbox_.Reply(caller.to, valid);
  }
  SharedText log_key;
  if (!command.command_id.empty()) {
    log_key =
        CommandLog::ClaimKey(command.hold_id, command.owner, command.name, command.command_id);
    const bool bare = holds_.Named(command.hold_id) == nullptr;
    const Retries::Earlier earlier = retries_.Of(log_key, kDigest, caller, bare);
    if (earlier.kind == Retries::Earlier::Kind::kInStore) return AskWhatIsLeft(command);
    if (earlier.kind == Retries::Earlier::Kind::kUnderWay) {
      outbox_.Join(outbox_.CallersOfRenewal(earlier.under_way.renewal), caller);
    }
    if (earlier.kind != Retries::Earlier::Kind::kNone) return;
  }
  const Hold* hold = holds_.Named(command.hold_id);
  if (const absl::Status can = CheckRenewal(command, hold); !can.ok()) {
    return outbox_.Reply(caller.to, can);
  }
  RenewOp op;
  op.lease =
      command.lease.value_or(std::min(LeaseOfHoldId(command.hold_id), turn_.options.max_lease));
  op.hold = HoldRef{command.name, command.owner, command.hold_id, "", 1};
  if (hold != nullptr) {
    op.hold = hold->ref();
    op.mode = hold->mode;
    op.lease = command.lease.value_or(hold->lease());
    op.note = hold->renewal->note;
  }
  ForRenewalByHand purpose{hold == nullptr ? 0 : hold->id, {caller}, log_key};
  if (hold == nullptr) purpose.sessionless = op.hold;
  const uint64_t request = outbox_.Ask(std::move(op), std::move(purpose));
  if (!log_key.empty()) log_.Begin(log_key, kDigest, UnderWay{.renewal = request});
}

void Renewals::AskWhatIsLeft(const Renew& command) {
  AcquireOp ask;
  ask.hold = HoldRef{command.name, command.owner, command.hold_id, "", 1};
  ask.operation = operation::Replay{};
  ask.lease = limits::kDefaultLease;
  ask.op_id = turn_.NewOpId();
  outbox_.Ask(std::move(ask),
              ForRenewalByHand{0, {Caller{command.head.reply_to, command.head.received}}, ""});
}

void Renewals::OnAnswer(ForRenewalByHand renewal, BootTime sent, const StoreReply& reply) {
  if (const auto* renewed = std::get_if<Renewed>(&reply.result)) {
    return OnRenewed(std::move(renewal), sent, *renewed);
  }
  if (const auto* left = std::get_if<Granted>(&reply.result)) {
    return OnRenewed(std::move(renewal), sent, {left->lease_remaining, left->max_hold_remaining});
  }
  if (!renewal.log_key.empty()) log_.Abandon(renewal.log_key);
  if (const auto* grace = std::get_if<InGrace>(&reply.result)) {
    return outbox_.ReplyAll(
        renewal.callers,
        FailRetryable(Reason::kGracePeriod, "the store cannot confirm the renewal yet; renew again",
                      std::min(grace->remaining, limits::kMinLease)));
  }
  const auto* failure = std::get_if<StoreFailure>(&reply.result);
  const auto* gone = std::get_if<HoldGone>(&reply.result);
  if (gone != nullptr && !renewal.reclaims && TryReclaim(renewal)) return;
  if (const HoldRef& ref = renewal.sessionless; gone != nullptr && !ref.hold_id.empty()) {
    RecordSessionless(HistoryEvent::Kind::kNotFound, ref.name, ref.owner, ref.hold_id, turn_);
  }
  outbox_.ReplyAll(renewal.callers, gone != nullptr      ? StatusOf(*gone)
                                    : failure != nullptr ? StatusOf(*failure)
                                                         : HoldIsOver());
  const Hold* hold = holds_.Find(renewal.hold);
  if (hold == nullptr || hold->lost || hold->being_released()) return;
  const bool no_lock = failure != nullptr && failure->kind == StoreFailureKind::kWrongType;
  if (gone != nullptr || no_lock) holds_.Lose(*hold, LossReason::kStoreLostIt, /*gone=*/true);
}

bool Renewals::TryReclaim(ForRenewalByHand& renewal) {
  const Hold* hold = holds_.Find(renewal.hold);
  if (hold == nullptr || hold->releasing > 0 || !MayBeForgotten(*hold, turn_)) return false;
  const SharedText log_key = renewal.log_key;
  renewal.reclaims = true;
  const uint64_t request = outbox_.Ask(Reclaiming(*hold, turn_), std::move(renewal));
  if (!log_key.empty()) log_.Begin(log_key, kDigest, UnderWay{.renewal = request});
  return true;
}

void Renewals::OnRenewed(ForRenewalByHand renewal, BootTime sent, const Renewed& renewed) {
  const Hold* hold = holds_.Find(renewal.hold);
  if (hold != nullptr && holds_.IsOver(*hold)) hold = nullptr;
  if (renewal.hold != 0) {
    // Nobody may rely on what came after the loss. Of a hold that is forgotten all is given back.
    const bool was_lost = hold != nullptr && hold->lost;
    if (hold == nullptr || was_lost || !watchdog_.Extend(*hold, sent, renewed)) {
      if (!renewal.log_key.empty()) log_.Abandon(renewal.log_key);
      if (was_lost) return watchdog_.CutLease(*hold, std::move(renewal.callers));
      return outbox_.ReplyAll(renewal.callers,
                              hold == nullptr ? HoldIsOver() : LostStatus(LossReason::kForced));
    }
    watchdog_.Arm(*hold);
  }
  RenewAnswer answer{renewed.lease_remaining, absl::ZeroDuration(), std::nullopt};
  if (renewed.max_hold_remaining != absl::InfiniteDuration()) {
    answer.max_hold_remaining = renewed.max_hold_remaining;
  }
  if (!renewal.log_key.empty()) {
    log_.Finish(renewal.log_key, LoggedAnswer{answer, sent, renewal.hold, {}}, /*pinned=*/false,
                turn_.now);
  }
  for (const Caller& caller : renewal.callers) {
    outbox_.Reply(caller.to, AnswerFor(caller, answer, sent));
  }
}

const Hold* Renewals::OwnHold(const CommandHead& head, const SharedText& hold_id) const {
  const Hold* hold = holds_.Named(hold_id);
  const Session* session = sessions_.OfChannel(head.reply_to.channel);
  const bool own = session != nullptr && hold != nullptr && hold->session == session;
  return own ? hold : nullptr;
}

void Renewals::Handle(const Feed& command) {
  const ReplyTo to = command.head.reply_to;
  if (absl::Status valid = ValidateHoldId(command.hold_id); !valid.ok()) {
    return outbox_.Reply(to, valid);
  }
  const Hold* hold = OwnHold(command.head, command.hold_id);
  if (hold == nullptr || holds_.IsOver(*hold)) return outbox_.Reply(to, HoldIsOver());
  if (hold->lost) return outbox_.Reply(to, LostStatus(hold->loss));
  holds_.Feed(*hold);
  outbox_.Reply(to, FeedAnswer{});
}

void Renewals::Handle(const LostAck& command) {
  const ReplyTo to = command.head.reply_to;
  if (absl::Status valid = ValidateHoldId(command.hold_id); !valid.ok()) {
    return outbox_.Reply(to, valid);
  }
  // Also where only the client's own clock says that it is lost.
  if (const Hold* hold = OwnHold(command.head, command.hold_id)) {
    holds_.Acknowledge(*hold);
  }
  outbox_.Reply(to, LostAckAnswer{});
}

}  // namespace holdfast::engine
