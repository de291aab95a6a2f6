// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/watchdog.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "src/base/limits.h"
#include "src/engine/api/loss.h"
#include "src/engine/holding/reclaim.h"
#include "src/engine/holding/renewal_times.h"
#include "src/engine/records/hold_telemetry.h"

namespace holdfast::engine {
namespace {

// Before a renewal that failed is tried again.
constexpr absl::Duration kMaxRenewalPause = absl::Seconds(1);
// At holds that waited, for each answer, unless it was the last one.
constexpr int kMostLooks = 64;
// A renewal this late leaves half of the lease to recover, during which new locks are refused.
constexpr int64_t kLatePartOfLease = 6;
constexpr absl::Duration kOverloadPause = absl::Seconds(1);
// So many stay in the processor's cache.
constexpr size_t kHoldsInCache = 4096;

absl::Duration PauseOf(const Hold& hold) { return std::min(hold.lease() / 10, kMaxRenewalPause); }

std::optional<Renewed> RenewedBy(const StoreReply& reply) {
  if (const auto* renewed = std::get_if<Renewed>(&reply.result)) return *renewed;
  const auto* reclaimed = std::get_if<Granted>(&reply.result);
  if (reclaimed == nullptr) return std::nullopt;
  return Renewed{reclaimed->lease_remaining, reclaimed->max_hold_remaining, reclaimed->note};
}

// Somebody has fixed its end: its max hold is nearer than it was granted.
bool WasForced(const Hold& hold, const Renewed& renewed, BootTime now) {
  if (renewed.max_hold_remaining == absl::InfiniteDuration()) return false;
  // At the latest, because the answer took some time.
  const BootTime end = now + renewed.max_hold_remaining;
  return end + SafetyMargin(renewed.max_hold_remaining) < hold.terms->max_hold_end;
}

}  // namespace

BootTime Watchdog::DueAfter(const Hold& hold, BootTime last) const {
  return NextRenewal(last, hold.lease_ns, hold.id, holds_.all().size());
}

void Watchdog::Watch(const Hold& hold, BootTime sent, const RenewalNote& note) {
  hold.renewal.mine().note = note;
  if (!hold.renewal->under_way) {
    hold.renewal.mine().at = DueAfter(hold, sent);
    hold.renewal.mine().waits = false;
  }
  Arm(hold);
}

void Watchdog::Arm(const Hold& hold) {
  BootTime due = hold.lease_end;
  if (!hold.lost) {
    due = std::min(ValidUntil(hold), hold.terms->feeding.end);
    if (hold.renewal->under_way || hold.renewal->waits) {
      // It will be where the next renewal is due: so it need not be moved there when this one is
      // sent or answered.
      const BootTime next = DueAfter(hold, hold.renewal->at);
      if (next > turn_.now) due = std::min(due, next);
    } else if (!hold.being_released()) {
      due = std::min(due, hold.renewal->at);
    }
  } else if (hold.renewal->revokes && !hold.renewal->under_way) {
    due = std::min(due, hold.renewal->at);
  }
  timers_.Arm({TimerKind::kHold, hold.id, hold.session->id}, due, &hold.renewal.mine().timer_at);
}

// Nobody has touched them since their last renewal. One after the other, each would wait for memory
// five times; so the waits overlap (group prefetching: Chen, Ailamaki, Gibbons and Mowry, 2004).
void Watchdog::PrefetchFrom(LocalId first) const {
  absl::InlinedVector<const Hold*, limits::kRenewalsPerCall> holds;
  for (LocalId i = first; i < first + limits::kRenewalsPerCall; ++i) holds_.all().Prefetch(i);
  for (LocalId i = first; i < first + limits::kRenewalsPerCall; ++i) {
    const Hold* const hold = holds_.Find(i);
    if (hold == nullptr) continue;
    holds.push_back(hold);
    __builtin_prefetch(&hold->lease_end);
    __builtin_prefetch(&hold->told_to);
    __builtin_prefetch(&hold->key->name.ns);
    __builtin_prefetch(&hold->key->holds);
  }
  for (const Hold* hold : holds) {
    __builtin_prefetch(hold->owner.data());
    __builtin_prefetch(hold->key->name.key.data());
  }
}

void Watchdog::OnTimer(LocalId id) {
  // Those that follow are due with it (renewal_times.h).
  if (id % limits::kRenewalsPerCall == 0 && holds_.all().size() > kHoldsInCache) PrefetchFrom(id);
  const Hold* hold = holds_.Find(id);
  if (hold == nullptr) return;
  hold->renewal.mine().timer_at = BootTime::Infinite();
  Look(*hold);
}

void Watchdog::Look(const Hold& hold) {
  if (holds_.IsOver(hold)) return;
  const LocalId id = hold.id;
  if (hold.lost) {
    // Nobody can rely on it any more. The store may keep it a little longer where the answer to a
    // renewal was lost.
    if (hold.lease_end <= turn_.now) {
      // Another daemon may have promised more than this one knows.
      return hold.session->resumed() ? holds_.Drop(hold) : holds_.GiveBack(hold);
    }
    if (hold.renewal->revokes && hold.renewal->at <= turn_.now) Revoke(hold);
  } else if (ValidUntil(hold) <= turn_.now || hold.terms->feeding.end <= turn_.now) {
    const LossReason reason = ValidUntil(hold) > turn_.now ? LossReason::kFeedMissed
                              : hold.at_max_hold()         ? LossReason::kMaxHold
                                                           : LossReason::kLeaseExpired;
    holds_.Lose(hold, reason, /*gone=*/false);
    if (holds_.Find(id) == nullptr) return;  // nobody knew of it
    if (reason == LossReason::kFeedMissed) Revoke(hold);
  } else if (!hold.renewal->under_way && hold.renewal->at <= turn_.now && !hold.being_released()) {
    const bool late =
        turn_.now.nanos() - hold.renewal->at.nanos() > hold.lease_ns / kLatePartOfLease;
    if (late && holds_.all().size() > limits::kRenewalsAtOnce)
      turn_.overloaded_until = turn_.now + kOverloadPause;
    if (under_way_ >= turn_.options.renewals_at_once) {
      Postpone(hold);
    } else {
      SendRenewal(hold);
    }
  }
  Arm(hold);
}

void Watchdog::SendRenewal(const Hold& hold) {
  Renewal& renewal = hold.renewal.mine();
  RenewOp op = Renewing(hold, turn_);
  if (op.agreed.has_value() && !renewal.reclaims && MayLackOps(hold, turn_)) {
    renewal.sets_count = false;
    Send(hold, Reclaiming(hold, turn_), /*reclaims=*/true);
    renewal.again = true;
    return;
  }
  renewal.sets_count = op.agreed.has_value();
  Send(hold, std::move(op), /*reclaims=*/false);
}

void Watchdog::Postpone(const Hold& hold) {
  hold.renewal.mine().waits = true;
  BootTime none = BootTime::Infinite();
  waiting_.Arm({TimerKind::kHold, hold.id, hold.session->id}, hold.lease_end, &none);
}

void Watchdog::SendWaiting() {
  if (!turn_.store_up) return;  // ResumeRenewal is to come
  for (int looks = 0; looks < kMostLooks || under_way_ == 0; ++looks) {
    if (under_way_ >= turn_.options.renewals_at_once) return;
    const std::optional<Timer> next = waiting_.TakeDue(BootTime::Infinite());
    if (!next.has_value()) return;
    const Hold* const hold = holds_.Find(next->id);
    if (hold == nullptr || !std::exchange(hold->renewal.mine().waits, false)) continue;
    Look(*hold);
  }
}

template <typename Op>
void Watchdog::Send(const Hold& hold, Op&& op, bool reclaims) {
  Renewal& renewal = hold.renewal.mine();
  ++under_way_;
  renewal.under_way = true;
  renewal.waits = false;
  renewal.again = false;
  renewal.at = turn_.now;
  renewal.reclaims = reclaims;
  outbox_.Ask(std::forward<Op>(op), ForRenewal{hold.id, ++renewal.number});
}

bool Watchdog::Extend(const Hold& hold, BootTime sent, const Renewed& renewed) {
  holds_.Extend(hold, sent + renewed.lease_remaining);
  if (!WasForced(hold, renewed, turn_.now)) return true;
  holds_.Lose(hold, LossReason::kForced, /*gone=*/false);
  return false;
}

void Watchdog::OnGone(const Hold& hold, const HoldGone& gone, bool reclaimed) {
  Renewal& renewal = hold.renewal.mine();
  if (reclaimed || !MayBeForgotten(hold, turn_)) {
    return holds_.LoseMissing(hold, gone);
  }
  if (hold.releasing > 0) {  // how often it is held then, the answer says
    renewal.at = turn_.now + PauseOf(hold);
    return Arm(hold);
  }
  renewal.sets_count = true;
  Send(hold, Reclaiming(hold, turn_), /*reclaims=*/true);
  Arm(hold);
}

void Watchdog::OnRenewed(ForRenewal asked, const StoreReply& reply) {
  if (under_way_ > 0) --under_way_;
  NoteRenewed(asked, reply);
  SendWaiting();
}

void Watchdog::NoteRenewed(ForRenewal asked, const StoreReply& reply) {
  const Hold* hold = holds_.Find(asked.hold);
  if (hold == nullptr) return;
  Renewal& renewal = hold->renewal.mine();
  // Answered twice: the first counted.
  if (!renewal.under_way || renewal.number != asked.number) return;
  const BootTime sent = renewal.at;
  renewal.under_way = false;
  turn_.telemetry.RecordLatency(StoreOperation::kRenew, reply, sent, turn_.now);
  if (holds_.IsOver(*hold)) return;
  const auto* failure = std::get_if<StoreFailure>(&reply.result);
  const bool no_lock = failure != nullptr && failure->kind == StoreFailureKind::kWrongType;
  const auto* gone = std::get_if<HoldGone>(&reply.result);
  if (renewal.revokes) {
    renewal.revokes = !std::holds_alternative<Forced>(reply.result);
    renewal.at = failure != nullptr ? turn_.now + PauseOf(*hold) : turn_.now;
  } else if (const std::optional<Renewed> renewed = RenewedBy(reply)) {
    if (hold->lost) return CutLease(*hold, {});
    RecordRenewed(*hold, turn_);
    if (!Extend(*hold, sent, *renewed)) return;
    renewal.note = renewed->note;
    renewal.sets_count = false;
    renewal.at = hold->at_max_hold() ? hold->terms->max_hold_end : DueAfter(*hold, sent);
    if (hold->seen_in != turn_.store_life) renewal.at = turn_.now + PauseOf(*hold);
    if (renewal.again) renewal.at = turn_.now;
  } else if (gone != nullptr && renewal.again && !hold->lost) {
    renewal.at = turn_.now;  // the request may have had an outdated epoch
  } else if (gone != nullptr || no_lock) {
    // A release under way has ended it: its own answer follows.
    if (hold->lost || (hold->being_released() && !no_lock)) return;
    return OnGone(*hold, no_lock ? HoldGone() : *gone, renewal.reclaims || no_lock);
  } else {
    renewal.at = turn_.store_up ? turn_.now + PauseOf(*hold) : BootTime::Infinite();
  }
  Arm(*hold);
}

void Watchdog::ResumeRenewal(const Hold& hold) {
  const bool waited = std::exchange(hold.renewal.mine().waits, false);
  if (!hold.renewal->under_way && (waited || hold.renewal->at.is_infinite())) RenewNow(hold);
}

void Watchdog::RenewNow(const Hold& hold) {
  hold.renewal.mine().again = hold.renewal->under_way;
  if (hold.lost || hold.renewal->under_way) return;
  hold.renewal.mine().reclaims = false;  // the latest reclaim may be lost too
  hold.renewal.mine().at = turn_.now;
  Arm(hold);
}

void Watchdog::Revoke(const Hold& hold) {
  // The feeds of a client that has moved go to its new daemon. The first one confirms that resume,
  // whose epoch fences this revocation out, unless the store has lost it.
  const Session& session = *hold.session;
  const bool doubtful = hold.loss == LossReason::kFeedMissed && session.BrokeBeforeDataLoss(turn_);
  hold.renewal.mine().revokes = hold.session->resumable() && !doubtful;
  if (!hold.renewal->revokes || hold.renewal->under_way) return;
  ForceOp revoke{hold.key->name, hold.hold_id, /*immediate=*/false};
  revoke.reason = hold.loss;
  // Closing a session also ends the holds that another daemon has taken over meanwhile.
  if (hold.loss != LossReason::kSessionClosed) revoke.epoch = session.epoch();
  Send(hold, std::move(revoke), /*reclaims=*/false);
}

void Watchdog::CutLease(const Hold& hold, Callers callers) {
  // Another daemon may have taken it over, and promised the longer lease to the client.
  if (hold.session->outlives_stream()) return outbox_.ReplyAll(callers, LostStatus(hold.loss));
  ForceOp cut{hold.key->name, hold.hold_id, /*immediate=*/false};
  cut.within = std::max(hold.lease_end - turn_.now, absl::Milliseconds(1));
  outbox_.Ask(std::move(cut), ForCut{std::move(callers), hold.loss});
}

}  // namespace holdfast::engine
