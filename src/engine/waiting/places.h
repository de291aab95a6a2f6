// SPDX-License-Identifier: Apache-2.0
//
// This daemon's places in the line that all daemons on the store share (base/store_types.h, Place),
// and turns between daemons: who is first there, and whom a key was handed to. Owns what is known
// of that for each key and waiter. In which order this daemon's own waiters try is not its concern.
#pragma once

#include <string>

#include "src/base/store_types.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/steps.h"
#include "src/engine/records/waiter.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Places {
 public:
  Places(const Turn* turn, Agenda* agenda, Timers* timers, Keys* keys, Steps* steps)
      : turn_(*turn), agenda_(*agenda), timers_(*timers), keys_(*keys), steps_(*steps) {}

  // The waiter stands in its key's line from now on, and does not any more: its place is given up,
  // unless others share it.
  void Join(const Waiter& waiter);
  void Leave(const Waiter& waiter);

  // What an attempt of the waiter's asks of the store's line; its place is empty for nothing.
  TakeStep ForAttempt(const Waiter& waiter, TakeKind kind) const;
  // The attempt was in vain, or may have been: then it stands where it asked to.
  void NoteEntered(const Key& key, const TakeStep& attempt);
  void NoteRefused(const Waiter& waiter, const TakeStep& attempt);
  void NoteGranted(const Waiter& waiter, const TakeStep& attempt, const Granted& granted);

  // Whether a release may go to this daemon's first waiter while others' may stand in line.
  bool MayHandOffLocally(const Key& key) const;
  // The store keeps the key for that daemon so long; empty: it does not.
  void NoteHandedTo(const Key& key, const SharedText& daemon, absl::Duration kept_for);
  // The time for claiming it is over.
  void OnClaimTimer(LocalId key);
  void OnPassedOn(const Key& key, const PassOnStep& step, const StoreReply& reply);
  // The store says that a key was released, or handed to a daemon.
  void OnWake(const StoreEvent& event);

 private:
  const Turn& turn_;
  Agenda& agenda_;
  Timers& timers_;
  Keys& keys_;
  Steps& steps_;
};

}  // namespace holdfast::engine
