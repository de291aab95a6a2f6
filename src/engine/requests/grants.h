// SPDX-License-Identifier: Apache-2.0
//
// The second half of an acquire: handles the store's response to an attempt, the request that was
// sent for a waiter. The waiter gets its grant, goes on waiting or is refused. A grant that is no
// longer wanted, or that came too late to be valid, is undone. acquires.h has the first half.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/requests/retries.h"
#include "src/engine/waiting/deadlocks.h"
#include "src/engine/waiting/scheduler.h"
#include "src/engine/waiting/shared_queue.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class Grants {
 public:
  Grants(Context* ctx, Holds* holds, Watchdog* watchdog, SharedQueue* shared_queue,
         WaitQueue* queue, Scheduler* scheduler, Deadlocks* deadlocks, Retries* retries)
      : ctx_(*ctx),
        holds_(*holds),
        watchdog_(*watchdog),
        shared_queue_(*shared_queue),
        queue_(*queue),
        scheduler_(*scheduler),
        deadlocks_(*deadlocks),
        retries_(*retries) {}

  // `request` is an AcquireAttempt.
  void OnReply(Key& key, const KeyRequest& request, StoreReply* reply);
  // Records a hold that a resume has taken over.
  Hold& OnTakenOver(Session& session, Key& key, const KnownHold& known, absl::Duration lease,
                    const Granted& granted, BootTime sent);

 private:
  void OnGranted(Key& key, const KeyRequest& request, const Granted& granted);
  // Returns true if the waiter cannot use the grant. The grant is then undone, unless it only
  // replays an earlier one, and the waiter tries again or is refused.
  bool RejectIfUnusable(Waiter& waiter, const KeyRequest& request, const Granted& granted);
  // Undoes a grant that a waiter in front should have had. This one goes on waiting.
  void GiveWay(Waiter& waiter, const KeyRequest& request);
  // Records the hold, and sends the grant to the waiter's callers.
  void Deliver(const Waiter& waiter, const KeyRequest& request, const Granted& granted);
  // Decides when the key's other waiters try next.
  void ScheduleWaiters(Key& key, const SharedText& owner, const Granted& granted);
  // If the store shows another owner in place of a hold of this daemon, that hold may have been
  // released at another daemon. A renewal checks that.
  void CheckDisplaced(Key& key, const Busy& busy);
  void OnBusy(Key& key, const KeyRequest& request, Busy busy);
  void OnGrace(Key& key, const KeyRequest& request, absl::Duration remaining);
  void OnFailure(Key& key, const KeyRequest& request, const StoreFailure& failure);
  void Undo(Key& key, const KeyRequest& request);

  Context& ctx_;
  Holds& holds_;
  Watchdog& watchdog_;
  SharedQueue& shared_queue_;
  WaitQueue& queue_;
  Scheduler& scheduler_;
  Deadlocks& deadlocks_;
  Retries& retries_;
};

}  // namespace holdfast::engine
