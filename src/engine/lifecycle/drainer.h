// SPDX-License-Identifier: Apache-2.0
//
// The daemon's graceful shutdown:
//
//  1. Sessions are notified, and waiters are refused. Holders have until the limit to finish.
//  2. At the limit, sessions that another daemon can resume are left to it. All other holds are
//     reported as lost, and their holders get one second to acknowledge that.
//
// DrainDone is sent as soon as nothing is held and no request to the store is pending, and at the
// latest after that second.
#pragma once

#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/multikey/acquire_sets.h"
#include "src/engine/session/session_lifecycle.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class Drainer {
 public:
  Drainer(Context* ctx, Holds* holds, WaitQueue* queue, AcquireSets* sets,
          SessionLifecycle* lifecycle)
      : ctx_(*ctx), holds_(*holds), queue_(*queue), sets_(*sets), lifecycle_(*lifecycle) {}

  void Handle(const Drain& command);
  void OnTimer();
  // To be called after each input.
  void FinishIfIdle();

  // One step of the deferred tasks kDrain and kDrainHolds (support/deferred_tasks.h). False: the
  // task is done.
  bool ContinueDrain(DeferredTask& task);
  bool ContinueLoseHolds(DeferredTask& task);

 private:
  void Done(size_t left_to_lease);

  Context& ctx_;
  Holds& holds_;
  WaitQueue& queue_;
  AcquireSets& sets_;
  SessionLifecycle& lifecycle_;
  LocalId busy_key_ = 0;  // a key that had pending requests at the last check
  bool limit_over_ = false;
  bool done_ = false;
  BootTime until_ = BootTime::Infinite();
  BootTime timer_at_ = BootTime::Infinite();
};

}  // namespace holdfast::engine
