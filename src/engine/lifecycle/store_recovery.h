// SPDX-License-Identifier: Apache-2.0
//
// Reacts when the store goes down, comes back, loses data or ends its grace period. It updates the
// store's state in the Environment, and starts deferred tasks that visit all keys or holds.
//
// After a data loss, every hold is renewed at once, and reclaimed (written back) if the store lacks
// it. When each hold is back in the store or has ended, the store gets a ReclaimedOp, so that it
// may end its grace period early.
#pragma once

#include <cstdint>
#include <deque>
#include <string>

#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/waiting/scheduler.h"

namespace holdfast::engine {

class StoreRecovery {
 public:
  StoreRecovery(Context* ctx, Holds* holds, Watchdog* watchdog, Scheduler* scheduler)
      : ctx_(*ctx), holds_(*holds), watchdog_(*watchdog), scheduler_(*scheduler) {}

  // `window`: how many acquires and releases may be in flight (StoreEvent::window).
  void OnUp(size_t window);
  void OnDown(const std::string& why);
  // StoreEvent::kForgot. It raises Environment::store_generation, the count of data losses, so that
  // every hold counts as unconfirmed until the store shows it again.
  void OnDataLoss();
  void OnGrace(absl::Duration remaining);
  void OnPartialStall(bool stalled);
  // To be called after each input.
  void ReportIfReclaimed();

  // Each runs one step of a deferred task (support/deferred_tasks.h), and returns false when that
  // is done.
  bool ContinueWake(DeferredTask& task);     // kWakeKeys and kStoreUp
  bool ContinueReclaim(DeferredTask& task);  // kReclaim
  bool ContinueFail(DeferredTask& task);     // kStoreDown

 private:
  enum class ReclaimState {
    kIdle,
    kListing,  // the task kReclaim has not visited all holds yet
    kWaiting,  // for the holds in unreclaimed_
  };

  bool WakeOneKey(DeferredTask& task);
  bool IsReclaimedOrOver(LocalId hold) const;

  Context& ctx_;
  Holds& holds_;
  Watchdog& watchdog_;
  Scheduler& scheduler_;
  ReclaimState reclaim_state_ = ReclaimState::kIdle;
  std::deque<LocalId> unreclaimed_;
  uint64_t data_losses_ = 0;
};

}  // namespace holdfast::engine
