// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/watchdog.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "src/base/limits.h"
#include "src/engine/api/errors.h"
#include "src/engine/holding/reclaim.h"
#include "src/engine/holding/renewal_times.h"
#include "src/engine/records/hold_telemetry.h"

namespace holdfast::engine {
namespace {

// The longest pause before a failed renewal is retried.
constexpr absl::Duration kMaxRenewalPause = absl::Seconds(1);
// How many postponed holds one response reviews, unless no other renewal is in flight.
constexpr int kMaxReviews = 64;
// A renewal this late leaves half of the lease to recover, during which new locks are refused.
constexpr int64_t kLatePartOfLease = 6;
constexpr absl::Duration kOverloadPause = absl::Seconds(1);
// About this many holds fit in the processor's cache.
constexpr size_t kHoldsInCache = 4096;

absl::Duration PauseOf(const Hold& hold) { return std::min(hold.lease() / 10, kMaxRenewalPause); }

std::optional<Renewed> RenewedBy(const StoreReply& reply) {
  if (const auto* renewed = std::get_if<Renewed>(&reply.result)) return *renewed;
  const auto* reclaimed = std::get_if<Granted>(&reply.result);
  if (reclaimed == nullptr) return std::nullopt;
  return Renewed{reclaimed->lease_remaining, reclaimed->max_hold_remaining, reclaimed->note};
}

// A force-release moves the max hold to the end of the lease. A forward step of the store's clock
// also brings it nearer, but that only matters once it cuts a lease short.
bool WasForced(const Hold& hold, const Renewed& renewed, BootTime now) {
  const absl::Duration lease = std::max(hold.lease(), renewed.lease_remaining);
  if (renewed.max_hold_remaining > lease + SafetyMargin(lease)) return false;
  // An upper bound, because the response took some time.
  const BootTime end = now + renewed.max_hold_remaining;
  return end + SafetyMargin(renewed.max_hold_remaining) < hold.details->max_hold_end;
}

}  // namespace

BootTime Watchdog::DueAfter(const Hold& hold, BootTime last) const {
  return NextRenewal(last, hold.lease_ns, hold.id, holds_.all().size());
}

void Watchdog::Watch(Hold& hold, BootTime sent, const RenewalNote& note) {
  hold.renewal.note = note;
  if (!hold.renewal.in_flight) {
    hold.renewal.at = DueAfter(hold, sent);
    hold.renewal.waits = false;
  }
  Arm(hold);
}

void Watchdog::Arm(Hold& hold) {
  BootTime due = hold.lease_end;
  if (!hold.lost) {
    due = std::min(ValidUntil(hold), hold.details->feeding.end);
    if (hold.renewal.in_flight || hold.renewal.waits) {
      // Aims the timer at the next renewal already, so that it need not move when this one is sent
      // or has its response.
      const BootTime next = DueAfter(hold, hold.renewal.at);
      if (next > ctx_.now) due = std::min(due, next);
    } else if (!hold.being_released()) {
      due = std::min(due, hold.renewal.at);
    }
  } else if (hold.renewal.revokes && !hold.renewal.in_flight) {
    due = std::min(due, hold.renewal.at);
  }
  ctx_.timers.Arm({TimerKind::kHold, hold.id, hold.session->id}, due, &hold.renewal.timer_at);
}

// These holds have not been touched since their last renewal, so each would cause five cache misses
// in a row. Prefetching overlaps them (group prefetching: Chen, Ailamaki, Gibbons and Mowry, 2004).
void Watchdog::PrefetchFrom(LocalId first) const {
  absl::InlinedVector<const Hold*, limits::kRenewalsPerCall> holds;
  for (LocalId i = first; i < first + limits::kRenewalsPerCall; ++i) holds_.all().Prefetch(i);
  for (LocalId i = first; i < first + limits::kRenewalsPerCall; ++i) {
    const Hold* const hold = holds_.Find(i);
    if (hold == nullptr) continue;
    holds.push_back(hold);
    __builtin_prefetch(&hold->lease_end);
    __builtin_prefetch(&hold->notified_channel);
    __builtin_prefetch(&hold->key->name.ns);
    __builtin_prefetch(&hold->key->holds);
  }
  for (const Hold* hold : holds) {
    __builtin_prefetch(hold->owner.data());
    __builtin_prefetch(hold->key->name.key.data());
  }
}

void Watchdog::OnTimer(LocalId id) {
  // The following holds are due on the same tick (renewal_times.h).
  if (id % limits::kRenewalsPerCall == 0 && holds_.all().size() > kHoldsInCache) PrefetchFrom(id);
  Hold* hold = holds_.Find(id);
  if (hold == nullptr) return;
  hold->renewal.timer_at = BootTime::Infinite();
  Review(*hold);
}

void Watchdog::Review(Hold& hold) {
  if (holds_.IsOver(hold)) return;
  const LocalId id = hold.id;
  if (hold.lost) {
    // No client can rely on it after its lease. The store may keep it a little longer if the
    // response to a renewal was lost.
    if (hold.lease_end <= ctx_.now) {
      // Another daemon may have promised more than this one knows.
      return hold.session->resumed() ? holds_.Drop(hold) : holds_.CleanUp(hold);
    }
    if (hold.renewal.revokes && hold.renewal.at <= ctx_.now) Revoke(hold);
  } else if (ValidUntil(hold) <= ctx_.now || hold.details->feeding.end <= ctx_.now) {
    const LossReason reason = ValidUntil(hold) > ctx_.now ? LossReason::kFeedMissed
                              : hold.at_max_hold()        ? LossReason::kMaxHold
                                                          : LossReason::kLeaseExpired;
    holds_.Lose(hold, reason, /*gone=*/false);
    if (holds_.Find(id) == nullptr) return;  // it was partial
    if (reason == LossReason::kFeedMissed) Revoke(hold);
  } else if (!hold.renewal.in_flight && hold.renewal.at <= ctx_.now && !hold.being_released()) {
    const bool late = ctx_.now.nanos() - hold.renewal.at.nanos() > hold.lease_ns / kLatePartOfLease;
    if (late && holds_.all().size() > limits::kRenewalsAtOnce)
      ctx_.overloaded_until = ctx_.now + kOverloadPause;
    HasRoom() ? SendRenewal(hold) : Postpone(hold);
  }
  Arm(hold);
}

void Watchdog::SendRenewal(Hold& hold) {
  Renewal& renewal = hold.renewal;
  RenewOp op = RenewOpFor(hold, ctx_);
  if (op.agreed.has_value() && !renewal.reclaims && MayLackOps(hold, ctx_)) {
    renewal.sets_count = false;
    Send(hold, ReclaimOpFor(hold, ctx_), /*reclaims=*/true);
    renewal.again = true;
    return;
  }
  renewal.sets_count = op.agreed.has_value();
  Send(hold, std::move(op), /*reclaims=*/false);
}

void Watchdog::Postpone(Hold& hold) {
  hold.renewal.waits = true;
  BootTime none = BootTime::Infinite();
  waiting_.Arm({TimerKind::kHold, hold.id, hold.session->id}, hold.lease_end, &none);
}

bool Watchdog::HasRoom() const {
  return in_flight_ < ctx_.options.renewals_at_once || ctx_.store_partly_stalled;
}

bool Watchdog::SendNextWaiting() {
  // ResumeRenewal follows when the store is back.
  if (!ctx_.store_up || !HasRoom()) return false;
  const std::optional<Timer> next = waiting_.TakeDue(BootTime::Infinite());
  if (!next.has_value()) return false;
  Hold* const hold = holds_.Find(next->id);
  if (hold != nullptr && std::exchange(hold->renewal.waits, false)) Review(*hold);
  return true;
}

void Watchdog::SendWaiting() {
  for (int reviews = 0; reviews < kMaxReviews || in_flight_ == 0; ++reviews) {
    if (!SendNextWaiting()) return;
  }
}

template <typename Op>
void Watchdog::Send(Hold& hold, Op&& op, bool reclaims) {
  Renewal& renewal = hold.renewal;
  ++in_flight_;
  renewal.in_flight = true;
  renewal.waits = false;
  renewal.again = false;
  renewal.at = ctx_.now;
  renewal.reclaims = reclaims;
  ctx_.outbox.Request(std::forward<Op>(op), ForRenewal{hold.id, ++renewal.number});
}

bool Watchdog::Extend(Hold& hold, BootTime sent, const Renewed& renewed) {
  holds_.Extend(hold, sent + renewed.lease_remaining);
  if (!WasForced(hold, renewed, ctx_.now)) return true;
  holds_.Lose(hold, LossReason::kForced, /*gone=*/false);
  return false;
}

void Watchdog::OnGone(Hold& hold, const HoldGone& gone, bool reclaimed) {
  Renewal& renewal = hold.renewal;
  if (reclaimed || !MayBeForgotten(hold, ctx_)) {
    return holds_.LoseMissing(hold, gone);
  }
  if (hold.releasing > 0) {  // the response to the release will give the count
    renewal.at = ctx_.now + PauseOf(hold);
    return Arm(hold);
  }
  renewal.sets_count = true;
  Send(hold, ReclaimOpFor(hold, ctx_), /*reclaims=*/true);
  Arm(hold);
}

void Watchdog::OnRenewed(ForRenewal asked, const StoreReply& reply) {
  if (in_flight_ > 0) --in_flight_;
  NoteRenewed(asked, reply);
  SendWaiting();
}

void Watchdog::NoteRenewed(ForRenewal asked, const StoreReply& reply) {
  Hold* hold = holds_.Find(asked.hold);
  if (hold == nullptr) return;
  Renewal& renewal = hold->renewal;
  // A duplicate response.
  if (!renewal.in_flight || renewal.number != asked.number) return;
  const BootTime sent = renewal.at;
  renewal.in_flight = false;
  ctx_.telemetry.RecordLatency(StoreOperation::kRenew, reply, sent, ctx_.now);
  if (holds_.IsOver(*hold)) return;
  const auto* failure = std::get_if<StoreFailure>(&reply.result);
  const bool no_lock = failure != nullptr && failure->kind == StoreFailureKind::kWrongType;
  const auto* gone = std::get_if<HoldGone>(&reply.result);
  if (renewal.revokes) {
    renewal.revokes = !std::holds_alternative<Forced>(reply.result);
    renewal.at = failure != nullptr ? ctx_.now + PauseOf(*hold) : ctx_.now;
  } else if (const std::optional<Renewed> renewed = RenewedBy(reply)) {
    if (hold->lost) return CutLease(*hold, {});
    RecordRenewed(*hold, ctx_);
    if (!Extend(*hold, sent, *renewed)) return;
    renewal.note = renewed->note;
    renewal.sets_count = false;
    renewal.at = hold->at_max_hold() ? hold->details->max_hold_end : DueAfter(*hold, sent);
    if (hold->seen_in_generation != ctx_.store_generation) renewal.at = ctx_.now + PauseOf(*hold);
    if (renewal.again) renewal.at = ctx_.now;
  } else if (gone != nullptr && renewal.again && !hold->lost) {
    renewal.at = ctx_.now;  // the request may have had an outdated epoch
  } else if (gone != nullptr || no_lock) {
    // A pending release has ended it, and that has its own response.
    if (hold->lost || (hold->being_released() && !no_lock)) return;
    return OnGone(*hold, no_lock ? HoldGone() : *gone, renewal.reclaims || no_lock);
  } else {
    renewal.at = ctx_.store_up ? ctx_.now + PauseOf(*hold) : BootTime::Infinite();
  }
  Arm(*hold);
}

void Watchdog::ResumeRenewal(Hold& hold) {
  const bool waited = std::exchange(hold.renewal.waits, false);
  if (!hold.renewal.in_flight && (waited || hold.renewal.at.is_infinite())) RenewNow(hold);
}

void Watchdog::RenewNow(Hold& hold) {
  hold.renewal.again = hold.renewal.in_flight;
  if (hold.lost || hold.renewal.in_flight) return;
  hold.renewal.reclaims = false;  // the latest reclaim may be lost too
  hold.renewal.at = ctx_.now;
  Arm(hold);
}

void Watchdog::Revoke(Hold& hold) {
  // The feeds of a client that has moved go to its new daemon. The first one confirms that resume,
  // whose epoch fences this revocation out, unless the store has lost it.
  const Session& session = *hold.session;
  const bool doubtful = hold.loss == LossReason::kFeedMissed && session.BrokeBeforeDataLoss(ctx_);
  hold.renewal.revokes = hold.session->resumable() && !doubtful;
  if (!hold.renewal.revokes || hold.renewal.in_flight) return;
  ForceOp revoke{hold.key->name, hold.hold_id, /*immediate=*/false};
  revoke.reason = hold.loss;
  // Closing a session also ends the holds that another daemon has taken over meanwhile.
  if (hold.loss != LossReason::kSessionClosed) revoke.epoch = session.epoch();
  Send(hold, std::move(revoke), /*reclaims=*/false);
}

void Watchdog::CutLease(const Hold& hold, Callers callers) {
  // Another daemon may have taken it over, and promised the longer lease to the client.
  if (hold.session->outlives_stream()) return ctx_.outbox.ReplyAll(callers, LostStatus(hold.loss));
  ForceOp cut{hold.key->name, hold.hold_id, /*immediate=*/false};
  cut.within = std::max(hold.lease_end - ctx_.now, absl::Milliseconds(1));
  ctx_.outbox.Request(std::move(cut), ForLeaseRollback{std::move(callers), hold.loss});
}

}  // namespace holdfast::engine
