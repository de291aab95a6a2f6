// SPDX-License-Identifier: Apache-2.0
//
// What an operator does. Nobody's hold is granted on by it before its holder was told and has
// acknowledged that, or its validity is over, but for ForceRelease{immediate}. Owns nothing.
#pragma once

#include <vector>

#include "src/base/store_types.h"
#include "src/engine/api/commands.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/multikey/sets.h"
#include "src/engine/session/session_life.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/chores.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Operators {
 public:
  Operators(const Turn* turn, Agenda* agenda, Outbox* outbox, Timers* timers, Sessions* sessions,
            const Keys* keys, Chores* chores, Holds* holds, Watchdog* watchdog, Sets* sets,
            SessionLife* session_life)
      : turn_(*turn),
        agenda_(*agenda),
        outbox_(*outbox),
        timers_(*timers),
        sessions_(*sessions),
        keys_(*keys),
        chores_(*chores),
        holds_(*holds),
        watchdog_(*watchdog),
        sets_(*sets),
        session_life_(*session_life) {}

  void Handle(const CloseSession& command);
  void Handle(const ForceRelease& command);
  void OnForced(const ForForce& asked, StoreReply* reply);
  // An operator has done so, maybe through another daemon: the store is asked what is left of our
  // holds.
  void OnForcedElsewhere(const StoreEvent& event);
  // A step of kCloseSession. False: it is done.
  bool CloseMore(Chore& chore);
  void OnTimer();

 private:
  // A CloseSession succeeds only when no other daemon would let the session keep a hold.
  struct PendingClose {
    ReplyTo to;
    LocalId session = 0;
    uint32_t holds = 0;
    BootTime over;  // when the last hold ends
    BootTime deadline;
    LocalId next = 0;  // the store has the revocations of the holds before this one
  };

  bool IsStored(PendingClose& close) const;
  void ReplyWhenStored(PendingClose close);

  // Holds of this engine's on the key: the one of that id, or all where it is empty.
  void TakeAway(const KeyName& name, absl::string_view hold_id, bool immediate);

  const Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  Timers& timers_;
  Sessions& sessions_;
  const Keys& keys_;
  Chores& chores_;
  Holds& holds_;
  Watchdog& watchdog_;
  Sets& sets_;
  SessionLife& session_life_;
  std::vector<PendingClose> pending_closes_;
  BootTime timer_at_ = BootTime::Infinite();
};

}  // namespace holdfast::engine
