// SPDX-License-Identifier: Apache-2.0
//
// Keeps a daemon's waiters from starving, as they would if a nearer daemon always won the vote.
//
// A daemon that has waited for a key for a while enters the key's wait queue on each server, with
// one entry for all its waiters. The servers order entries by the time waited, so they mostly agree
// on who is first, and each reserves the released key for that daemon. The entry stays until the
// daemon has won, so undoing a lost vote reserves the key for the first daemon again. If the
// servers disagree on the order, votes are split repeatedly. Each rival then gives up its
// reservations at random, until one has a quorum.
//
// As on any store, a daemon that does not claim a reserved key is skipped. A reservation only
// delays grants, so safety does not depend on any of this.
#pragma once

#include "absl/container/flat_hash_map.h"
#include "src/store/redlock/coordinator.h"
#include "src/store/redlock/redlock_store.h"

namespace holdfast::redlock {

// Shorter waits need no queue entry. The delay also gives a chance to daemons of release 0.3.0,
// which make no entries.
inline constexpr absl::Duration kWaitBeforeQueueing = absl::Milliseconds(250);

class Turns {
 public:
  // Both outlive it.
  Turns(const Members& members, const RedlockOptions& options)
      : members_(members), clock_(*options.clock), random_(options.random) {}

  // Replaces the queue entry and queue action that the engine chose with those for the servers.
  void Prepare(AcquireOp* op);
  // `op` is as the engine made it. Shortens `busy->free_in`, so that the engine asks again in time.
  void OnBusy(const AcquireOp& op, const Votes& votes, Busy* busy);
  void OnGranted(const AcquireOp& op);
  void OnPassOn(const PassOnOp& op);
  void LeaveAll();

 private:
  struct Wait {
    BootTime since;
    Place place;  // the engine's queue entry for the waiter that was refused last
    bool queued = false;
    int splits = 0;  // consecutive lost votes that some server had granted
  };

  void Leave(const KeyName& name);

  const Members& members_;
  const Clock& clock_;
  const std::function<uint64_t()>& random_;
  absl::flat_hash_map<KeyName, Wait> waits_;
};

}  // namespace holdfast::redlock
