// SPDX-License-Identifier: Apache-2.0
//
// Who waits for whom, and the end of waits that could never end. An owner stands for one call
// chain: while it waits it releases nothing. So what it was seen to hold after it began to wait, it
// holds still; what was seen before that is looked at again.
//
// Owns who is still to be looked at. All looks of a span together touch a bounded number of
// waiters, so that one client's waits cannot hold up the others.
#pragma once

#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "src/base/store_types.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/queue.h"
#include "src/engine/waiting/wait_cycle.h"

namespace holdfast::engine {

class Deadlocks {
 public:
  Deadlocks(const Turn* turn, Outbox* outbox, Timers* timers, const Sessions* sessions,
            const Keys* keys, Holds* holds, Queue* queue)
      : turn_(*turn),
        outbox_(*outbox),
        timers_(*timers),
        sessions_(*sessions),
        keys_(*keys),
        holds_(*holds),
        queue_(*queue) {}

  // Each may have closed a cycle: a waiter, which may be gone by now, has begun to wait or goes on,
  // and who holds its key is known anew; or the owner was granted the key.
  void AfterRefusal(const Key& key, LocalId waiter);
  void AfterGrant(const Key& key, const HoldRef& granted);
  void OnTimer();
  // The store has said who holds the key.
  void OnHolders(LocalId key, BootTime asked, StoreReply* reply);

 private:
  std::vector<WaitEdge> EdgesOf(LocalId waiter);
  // Refuses waiters until no cycle goes through this one, or asks who holds what.
  void BreakCycles(LocalId start);
  void BreakCyclesOf(const SharedText& owner, LocalId from = 0);
  void BreakCyclesOfHolders(const Key& key);
  void RefuseNewest(std::vector<LocalId> cycle);
  void AskForHolders(const Key& key);
  // Where an answer names only some of a key's holders, now and then.
  void AskForAllHolders(const Key& key);
  // How many waiters may still be touched in this span.
  size_t* Budget();
  // To be looked at in the next span, its waits from this one on.
  void Suspect(const SharedText& owner, LocalId from);

  const Turn& turn_;
  Outbox& outbox_;
  Timers& timers_;
  const Sessions& sessions_;
  const Keys& keys_;
  Holds& holds_;
  Queue& queue_;
  absl::btree_map<SharedText, LocalId> suspects_;
  size_t visits_left_ = 0;
  BootTime visits_until_;
  BootTime timer_at_ = BootTime::Infinite();
};

}  // namespace holdfast::engine
