// SPDX-License-Identifier: Apache-2.0
//
// Applies a new policy to what is already under way. Nothing else changes at a reload. Owns
// nothing.
//
//  * A hold whose key its identity may no longer acquire is lost (FORCED). As with a force-release,
//    the key moves only after the holder has acknowledged that, or its lease has ended.
//  * A waiter for such a key is refused, and a watch that may see nothing is ended.
//  * A session whose credential was removed is closed. If it is resumable, only its stream is
//  ended,
//    so that a client with a rotated token resumes and keeps its locks.
//  * A sessionless lock can no longer be renewed (guard.h), and ends with its lease.
#pragma once

#include "src/engine/api/commands.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/tenants.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/multikey/sets.h"
#include "src/engine/observe/watching.h"
#include "src/engine/session/session_life.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/chores.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/queue.h"

namespace holdfast::engine {

class Revocations {
 public:
  Revocations(const Turn* turn, Outbox* outbox, Tenants* tenants, Sessions* sessions,
              Chores* chores, Holds* holds, Watchdog* watchdog, Queue* queue, Sets* sets,
              Watching* watching, SessionLife* session_life)
      : turn_(*turn),
        outbox_(*outbox),
        tenants_(*tenants),
        sessions_(*sessions),
        chores_(*chores),
        holds_(*holds),
        watchdog_(*watchdog),
        queue_(*queue),
        sets_(*sets),
        watching_(*watching),
        session_life_(*session_life) {}

  void Handle(SetPolicy command);
  // A step of kRevoke. False: it is done.
  bool RevokeMore(Chore& chore);

 private:
  void ReviewSession(LocalId id);
  void ReviewSet(LocalId id);
  void ReviewWaiter(LocalId id);
  void ReviewHold(LocalId id);
  // Whether a request that was admitted earlier may still acquire the key.
  absl::Status Recheck(const CommandHead& head, const KeyName& name) const;

  const Turn& turn_;
  Outbox& outbox_;
  Tenants& tenants_;
  Sessions& sessions_;
  Chores& chores_;
  Holds& holds_;
  Watchdog& watchdog_;
  Queue& queue_;
  Sets& sets_;
  Watching& watching_;
  SessionLife& session_life_;
};

}  // namespace holdfast::engine
