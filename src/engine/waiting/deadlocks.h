// SPDX-License-Identifier: Apache-2.0
//
// Detects cycles of owners that wait for each other's keys, and refuses the newest waiter of each.
//
// An owner stands for one call chain, so it releases nothing while it waits. A hold that was seen
// after its owner began to wait therefore still exists. If a cycle depends on a hold that was seen
// earlier, the key's holders are read again from the store before a waiter is refused.
//
// All searches within kDeadlockSpan visit at most kMaxDeadlockVisits waiters together, so that one
// client cannot stall the others. The remaining searches move to the next span.
#pragma once

#include <vector>

#include "absl/container/btree_map.h"
#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/waiting/wait_cycle.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class Deadlocks {
 public:
  Deadlocks(Context* ctx, WaitQueue* queue) : ctx_(*ctx), queue_(*queue) {}

  // The two events that can close a cycle. In the first, `waiter` found the key busy; it may be
  // gone by now.
  void AfterRefusal(Key& key, LocalId waiter);
  void AfterGrant(Key& key, const HoldRef& granted);

  void OnTimer();
  // The store has reported the holders of the key.
  void OnHolders(LocalId key, BootTime asked, StoreReply* reply);

 private:
  std::vector<WaitEdge> EdgesOf(LocalId waiter);
  // Refuses waiters until no cycle goes through `start`, or asks the store for fresh holders.
  void BreakCycles(LocalId start);
  void BreakCyclesOf(const SharedText& owner, LocalId from = 0);
  void BreakCyclesOfHolders(const Key& key);
  void RefuseNewest(std::vector<LocalId> cycle);
  void RequestHolders(Key& key);
  // A busy response names only some holders of a crowded key, so the rest are read now and then.
  void RequestAllHolders(Key& key);
  // How many more waiters the searches may visit in the current kDeadlockSpan.
  size_t* Budget();
  // Postpones the search of the owner's waiters, from the id `from` on, to the next span.
  void Suspect(const SharedText& owner, LocalId from);

  Context& ctx_;
  WaitQueue& queue_;
  absl::btree_map<SharedText, LocalId> suspects_;
  size_t visits_left_ = 0;
  BootTime visits_until_;
  BootTime timer_at_ = BootTime::Infinite();
};

}  // namespace holdfast::engine
