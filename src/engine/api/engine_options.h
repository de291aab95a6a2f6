// SPDX-License-Identifier: Apache-2.0
//
// What an engine can be told at its start.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "src/base/ids.h"
#include "src/base/limits.h"
#include "src/base/names.h"
#include "src/engine/api/access.h"

namespace holdfast::engine {

// For the keys of a namespace that begin with `prefix`. The longest prefix that fits counts.
struct ReleaseDelay {
  std::string ns;
  std::string prefix;
  absl::Duration delay;
};

// Short, because every attempt to acquire carries it.
inline SharedText NewDaemonId(IdSource& ids) { return ids.NewShortId().view().substr(0, 8); }

struct EngineOptions {
  // How other daemons know this one until it restarts. Empty: the engine makes an id.
  SharedText daemon_id;
  // Its counters exist from the start. Commands always name their namespace.
  SharedText default_namespace = "default";
  absl::Duration default_lease = limits::kDefaultLease;
  absl::Duration max_lease = limits::kDefaultMaxLease;
  // Infinite: none unless the request sets one.
  absl::Duration default_max_hold = limits::kDefaultMaxHold;
  // The ordering of a request that says none: FIFO, else BARGING.
  bool default_fifo = false;
  // A closed connection proves nothing: wait for the ttl there too.
  bool behind_proxy = false;
  // How long a drain watches for the end of direct clients that have left with their holds.
  absl::Duration drain_linger;
  // How long what a hold has is kept back when it ended without its release. At most
  // kMaxReleaseDelays.
  std::vector<ReleaseDelay> release_delays;
  absl::Duration ReleaseDelayOf(const KeyName& name) const;
  // Requests that are not answered yet, one for each key; and holds of sessions, with the tries
  // that may become some. From 1 to kMaxMaxRecords. Re-entries have as much room again, and need
  // none among the holds.
  size_t max_waiters = limits::kDefaultMaxWaiters;
  size_t max_waiters_per_session = limits::kDefaultMaxWaitersPerSession;
  size_t max_holds = limits::kDefaultMaxHolds;
  size_t max_holds_per_session = limits::kDefaultMaxHoldsPerSession;
  // Sessionless locks that this daemon has granted and that are not over.
  size_t max_sessionless_holds = limits::kDefaultMaxHolds;
  // The first policy; see SetPolicy. Null: everything is allowed, and there are no quotas.
  std::shared_ptr<const AccessPolicy> policy;
  // How many timers, and how many steps of unfinished work, are done from one Advance to the next.
  // At least 1.
  size_t steps_per_turn = limits::kStepsPerTurn;
  // How many of the watchdog's renewals the store is asked for before it has answered. At least 1.
  size_t renewals_at_once = limits::kRenewalsAtOnce;
};

}  // namespace holdfast::engine
