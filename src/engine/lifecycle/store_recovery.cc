// SPDX-License-Identifier: Apache-2.0
#include "src/engine/lifecycle/store_recovery.h"

#include "src/engine/api/errors.h"

namespace holdfast::engine {

void StoreRecovery::OnUp(size_t window) {
  if (!ctx_.store_up) {
    ++ctx_.telemetry.store.connects;
    ctx_.RecordStoreEvent(HistoryEvent::Kind::kStoreUp);
  }
  ctx_.store_window = window;
  ctx_.store_up = true;
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kStoreUp, .phase = DeferredTask::Phase::kKeys});
  if (reclaim_state_ == ReclaimState::kListing)
    ctx_.tasks.Begin({.kind = DeferredTask::Kind::kReclaim});
}

void StoreRecovery::OnDown(const std::string& why) {
  if (ctx_.store_up) ctx_.RecordStoreEvent(HistoryEvent::Kind::kStoreDown, why);
  ctx_.store_down.message = why;
  ctx_.store_up = false;
  ++ctx_.store_connection;
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kStoreDown});
}

void StoreRecovery::OnDataLoss() {
  // Before the first connection this daemon had nothing in the store.
  if (ctx_.telemetry.store.connects > 0) {
    ++ctx_.telemetry.store.data_losses;
    ctx_.RecordStoreEvent(HistoryEvent::Kind::kStoreDataLoss);
  }
  ++ctx_.store_generation;
  ctx_.data_lost_at = ctx_.now;
  ++data_losses_;
  reclaim_state_ = ReclaimState::kListing;
  unreclaimed_.clear();
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kReclaim});
}

void StoreRecovery::OnGrace(absl::Duration remaining) {
  ctx_.NoteGrace(remaining);
  if (remaining <= absl::ZeroDuration()) {
    ctx_.tasks.Begin({.kind = DeferredTask::Kind::kWakeKeys, .phase = DeferredTask::Phase::kKeys});
  }
}

void StoreRecovery::OnPartialStall(bool stalled) {
  ctx_.store_partly_stalled = stalled;
  if (!stalled) return;
  scheduler_.SendQueued();
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kRenewWaiting});
}

bool StoreRecovery::ContinueWake(DeferredTask& task) {
  const bool store_is_new = task.kind == DeferredTask::Kind::kStoreUp;
  if (task.phase == DeferredTask::Phase::kKeys) {
    return WakeOneKey(task) || (store_is_new && task.Enter(DeferredTask::Phase::kHolds));
  }
  LocalId id = 0;
  if (!task.PopNext(holds_.all(), &id)) return false;
  Hold* hold = holds_.Find(id);
  if (hold != nullptr && ctx_.store_up) watchdog_.ResumeRenewal(*hold);
  return true;
}

bool StoreRecovery::WakeOneKey(DeferredTask& task) {
  LocalId id = 0;
  if (!task.PopNext(ctx_.keys.busy(), &id)) return false;
  Key* const key = ctx_.keys.Find(id);
  if (key == nullptr) return true;
  if (task.kind == DeferredTask::Kind::kStoreUp) KeyRequests::Unblock(*key);
  ctx_.agenda.NoteMayBeFree(*key);
  return true;
}

bool StoreRecovery::ContinueReclaim(DeferredTask& task) {
  LocalId id = 0;
  if (!ctx_.store_up) return false;
  if (!task.PopNext(holds_.all(), &id)) {
    reclaim_state_ = ReclaimState::kWaiting;
    return false;
  }
  Hold* hold = holds_.Find(id);
  if (hold == nullptr) return true;
  unreclaimed_.push_back(id);
  // The store may have lost a revocation too.
  if (hold->lost && IsRevocation(hold->loss)) {
    watchdog_.Revoke(*hold);
  } else {
    watchdog_.RenewNow(*hold);
  }
  return true;
}

bool StoreRecovery::ContinueFail(DeferredTask& task) {
  LocalId id = 0;
  if (ctx_.store_up || !task.PopNext(ctx_.keys.busy(), &id)) return false;
  if (Key* const key = ctx_.keys.Find(id)) {
    scheduler_.FailTriesThatDoNotWait(*key, ctx_.StoreUnreachable());
  }
  return true;
}

bool StoreRecovery::IsReclaimedOrOver(LocalId id) const {
  const Hold* hold = holds_.Find(id);
  return hold == nullptr || hold->seen_in_generation == ctx_.store_generation ||
         ctx_.now >= hold->lease_end;
}

void StoreRecovery::ReportIfReclaimed() {
  if (reclaim_state_ != ReclaimState::kWaiting) return;
  while (!unreclaimed_.empty() && IsReclaimedOrOver(unreclaimed_.front())) unreclaimed_.pop_front();
  if (!unreclaimed_.empty()) return;
  reclaim_state_ = ReclaimState::kIdle;
  ctx_.outbox.Post(
      ReclaimedOp{data_losses_, std::max(ctx_.abandoned_until - ctx_.now, absl::ZeroDuration())});
}

}  // namespace holdfast::engine
