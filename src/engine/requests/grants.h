// SPDX-License-Identifier: Apache-2.0
//
// What the store answers to attempts to take a key: the waiter is granted it, goes on waiting or is
// refused, and what nobody wants any more is undone. Owns nothing: who waits is in the queue, what
// was granted among the holds.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/announcer.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/steps.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/requests/retries.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/deadlocks.h"
#include "src/engine/waiting/places.h"
#include "src/engine/waiting/queue.h"
#include "src/engine/waiting/scheduler.h"
#include "src/engine/waiting/wakeups.h"

namespace holdfast::engine {

class Grants {
 public:
  Grants(Turn* turn, Agenda* agenda, Outbox* outbox, const Sessions* sessions, Announcer* announcer,
         Steps* steps, Holds* holds, Watchdog* watchdog, Wakeups* wakeups, Places* places,
         Queue* queue, Scheduler* scheduler, Retries* retries, Deadlocks* deadlocks)
      : turn_(*turn),
        agenda_(*agenda),
        outbox_(*outbox),
        sessions_(*sessions),
        announcer_(*announcer),
        steps_(*steps),
        holds_(*holds),
        watchdog_(*watchdog),
        wakeups_(*wakeups),
        places_(*places),
        queue_(*queue),
        scheduler_(*scheduler),
        retries_(*retries),
        deadlocks_(*deadlocks) {}

  // Of a TakeStep.
  void OnAnswer(const Key& key, const Step& step, StoreReply* reply);
  // Of the takeover of a hold that a resumed session brings. Returns the hold's record.
  const Hold& OnTakenOver(const Session& session, const Key& key, const KnownHold& known,
                          absl::Duration lease, const Granted& granted, BootTime sent);

 private:
  void OnGranted(const Key& key, const Step& step, const Granted& granted);
  // Whether the grant is of no use to the waiter by now; then it is undone, and tried again where
  // there is time.
  bool IsSpoilt(const Waiter& waiter, const Step& step, const Granted& granted);
  void Tell(const Waiter& waiter, const Step& step, const Granted& granted);
  // Decides when the key's other waiters try next.
  void AttendWaiters(const Key& key, const SharedText& owner, const Granted& granted);
  // Another owner in place of a hold of this daemon suggests a release elsewhere. A renewal tells.
  void CheckDisplaced(const Key& key, const Busy& busy);
  void OnBusy(const Key& key, const Step& step, Busy busy);
  void OnGrace(const Key& key, const Step& step, absl::Duration remaining);
  void OnFailure(const Key& key, const Step& step, const StoreFailure& failure);
  void Undo(const Key& key, const Step& step);

  Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  const Sessions& sessions_;
  Announcer& announcer_;
  Steps& steps_;
  Holds& holds_;
  Watchdog& watchdog_;
  Wakeups& wakeups_;
  Places& places_;
  Queue& queue_;
  Scheduler& scheduler_;
  Retries& retries_;
  Deadlocks& deadlocks_;
};

}  // namespace holdfast::engine
