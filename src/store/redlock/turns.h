// SPDX-License-Identifier: Apache-2.0
//
// Keeps a daemon's waiters from starving, as they would if a nearer daemon always won the vote.
//
// A daemon that has waited for a key for a while enters the key's wait queue on each server, with
// one entry for all its waiters. The servers order entries by the time waited, so they mostly agree
// on who is first, and each reserves the released key for that daemon. Where they disagree, the
// undo of a lost vote passes the reservation on. As on any store, the engine learns of a reservation
// and has a daemon passed over that does not claim it. A reservation only delays grants, so safety
// does not depend on any of this.
#pragma once

#include "absl/container/flat_hash_map.h"
#include "src/store/redlock/coordinator.h"

namespace holdfast::redlock {

// Shorter waits need no queue entry. That also leaves turns to releases that make none (0.3.0).
inline constexpr absl::Duration kWaitBeforeQueueing = absl::Milliseconds(250);

class Turns {
 public:
  // Both outlive it.
  Turns(const Members& members, const Clock& clock) : members_(members), clock_(clock) {}

  // Replaces the engine's place and queue action by those for the servers.
  void Prepare(AcquireOp* op);
  // `op` is as the engine made it. Shortens `busy` so that the engine asks again in time.
  void OnBusy(const AcquireOp& op, Busy* busy);
  void OnGranted(const AcquireOp& op);
  void OnPassOn(const PassOnOp& op);
  void LeaveAll();

 private:
  struct Wait {
    BootTime since;
    Place place;  // of the waiter that was refused last
    bool queued = false;
  };

  void Leave(const KeyName& name);

  const Members& members_;
  const Clock& clock_;
  absl::flat_hash_map<KeyName, Wait> waits_;
};

}  // namespace holdfast::redlock
