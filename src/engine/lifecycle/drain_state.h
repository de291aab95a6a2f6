// SPDX-License-Identifier: Apache-2.0
//
// The daemon's shutdown: who waits is refused, who holds has until the limit, then everybody is
// told that it is lost, and has a moment to acknowledge that; but for sessions that another daemon
// can take up, which are left to it. Owns how far it is.
#pragma once

#include "src/engine/api/commands.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/multikey/sets.h"
#include "src/engine/session/session_life.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/chores.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/queue.h"

namespace holdfast::engine {

class DrainState {
 public:
  DrainState(Turn* turn, Outbox* outbox, Timers* timers, const Sessions* sessions, const Keys* keys,
             Chores* chores, Holds* holds, Queue* queue, Sets* sets, SessionLife* session_life)
      : turn_(*turn),
        outbox_(*outbox),
        timers_(*timers),
        sessions_(*sessions),
        keys_(*keys),
        chores_(*chores),
        holds_(*holds),
        queue_(*queue),
        sets_(*sets),
        session_life_(*session_life) {}

  void Handle(const Drain& command);
  void OnTimer();
  // After each input: says so when nothing is held and nothing owed to the store any more.
  void Check();

  // Steps of kDrain and kDrainHolds. False: it is done.
  bool DrainMore(Chore& chore);
  bool LoseOneHold(Chore& chore);

 private:
  void Done(size_t left_to_lease);

  Turn& turn_;
  Outbox& outbox_;
  Timers& timers_;
  const Sessions& sessions_;
  const Keys& keys_;
  Chores& chores_;
  Holds& holds_;
  Queue& queue_;
  Sets& sets_;
  SessionLife& session_life_;
  LocalId busy_key_ = 0;     // one with steps, when it was last looked for
  bool limit_over_ = false;  // what is left was told
  bool done_ = false;
  BootTime until_ = BootTime::Infinite();
  BootTime timer_at_ = BootTime::Infinite();
};

}  // namespace holdfast::engine
