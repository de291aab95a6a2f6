// SPDX-License-Identifier: Apache-2.0
//
// What follows when the store comes, goes, or ends its grace period: all keys and holds are gone
// through, a few at a time. Sets what the turn says of the store.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/steps.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/reclaims.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/support/chores.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/scheduler.h"

namespace holdfast::engine {

class StoreHealth {
 public:
  StoreHealth(Turn* turn, Agenda* agenda, const Keys* keys, Chores* chores, Steps* steps,
              const Holds* holds, Watchdog* watchdog, Scheduler* scheduler, Reclaims* reclaims)
      : turn_(*turn),
        agenda_(*agenda),
        keys_(*keys),
        chores_(*chores),
        steps_(*steps),
        holds_(*holds),
        watchdog_(*watchdog),
        scheduler_(*scheduler),
        reclaims_(*reclaims) {}

  void OnUp(size_t window);
  void OnDown(const std::string& why);
  void OnForgot();
  void OnGrace(absl::Duration remaining);

  // Steps of kWakeKeys and kStoreUp, of kReclaim, and of kStoreDown. False: it is done.
  bool WakeMore(Chore& chore);
  bool ReclaimOneHold(Chore& chore);
  bool FailOneKey(Chore& chore);

 private:
  bool WakeOneKey(Chore& chore);

  Turn& turn_;
  Agenda& agenda_;
  const Keys& keys_;
  Chores& chores_;
  Steps& steps_;
  const Holds& holds_;
  Watchdog& watchdog_;
  Scheduler& scheduler_;
  Reclaims& reclaims_;
};

}  // namespace holdfast::engine
