// SPDX-License-Identifier: Apache-2.0
//
// Which step of a key goes to the store next, and whose turn it is to try. One step of a key is in
// flight at a time; only the attempt of the first waiter goes along with a release, in one atomic
// step of the store. Only the first in line tries for a free key.
//
// Owns each key's tries. Everybody else adds steps, waiters and notes on the agenda; what follows
// from them is done in Settle.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/steps.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/fair_queue.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/bounds.h"
#include "src/engine/waiting/places.h"
#include "src/engine/waiting/queue.h"
#include "src/engine/waiting/wakeups.h"

namespace holdfast::engine {

class Scheduler {
 public:
  Scheduler(const Turn* turn, Agenda* agenda, Outbox* outbox, Timers* timers,
            const Sessions* sessions, Keys* keys, Announcer* announcer, Steps* steps,
            const Holds* holds, Bounds* bounds, Places* places, Queue* queue, Wakeups* wakeups)
      : turn_(*turn),
        agenda_(*agenda),
        outbox_(*outbox),
        timers_(*timers),
        sessions_(*sessions),
        keys_(*keys),
        announcer_(*announcer),
        steps_(*steps),
        holds_(*holds),
        bounds_(*bounds),
        places_(*places),
        queue_(*queue),
        wakeups_(*wakeups) {}

  // Lets the first in line try where it should, sends what can be sent, and forgets the key when
  // nothing is going on with it any more.
  void Settle(const Agenda::DueKey& due);
  void OnTimer(LocalId key);
  // After each response to a step: sends steps that waited for room at the store.
  void SendQueued();

  // ---- Answers of the store to steps, in two halves around the part whose step it was
  // The step, alone; none: it will be repeated, or is nobody's any more.
  StepList TakeAnswered(const Key& key, const StoreReply& reply);
  void AfterAnswer(const Key& key, const Step& answered);
  // The key was granted: what made somebody want to try again is of before.
  void NoteTaken(const Key& key) { key.tries().mine().again = false; }

  // Answers those whose try is not at the store and who do not wait.
  void FailTriesThatDoNotWait(const Key& key, const absl::Status& status);

 private:
  void TryNext(const Key& key);
  StepAt QueuedTry(const Key& key) const;
  void SendNext(const Key& key);
  // Whether the first step needs not go to the store any more.
  bool SkipFirst(const Key& key);
  bool SkipProbe(const Key& key, const Step& probe);
  // Refuses the step's waiter, or postpones its try until its tenant's other tries have ended.
  bool SkipOverBound(const Key& key, const Step& step);
  // Whether the first waiter should try in the same step of the store as this one.
  bool HandsOver(const Key& key, const Step& step) const;
  void Send(const Key& key, StepAt at);
  void SendTake(const Key& key, StepAt at);
  void OnTrouble(const Key& key, StepAt at, const StoreFailure& failure);

  const Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  Timers& timers_;
  const Sessions& sessions_;
  Keys& keys_;
  Announcer& announcer_;
  Steps& steps_;
  const Holds& holds_;
  Bounds& bounds_;
  Places& places_;
  Queue& queue_;
  Wakeups& wakeups_;
  FairQueue queued_;
};

}  // namespace holdfast::engine
