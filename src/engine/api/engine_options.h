// SPDX-License-Identifier: Apache-2.0
//
// The settings of an engine, which are fixed at its start.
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

// A rule for the keys of a namespace that begin with `prefix`. The longest matching prefix applies.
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
  // Used only for the counters that exist from the start, and by a health probe that names no key.
  SharedText default_namespace = "default";
  absl::Duration default_lease = limits::kDefaultLease;
  absl::Duration max_lease = limits::kDefaultMaxLease;
  // Infinite: none unless the request sets one.
  absl::Duration default_max_hold = limits::kDefaultMaxHold;
  // The ordering of a request that sets none: FIFO if true, else BARGING.
  bool default_fifo = false;
  // Each request for a permit brings its own limit (AcquireOp::own_limit), and defaults to FIFO.
  bool per_request_limits = false;
  // How long a drain (the graceful shutdown) keeps watching a direct client that has left with its
  // holds, in order to release them if its process exits.
  absl::Duration drain_linger;
  // How long a key stays blocked after a hold has ended without a release. At most
  // kMaxReleaseDelays rules.
  std::vector<ReleaseDelay> release_delays;
  absl::Duration ReleaseDelayOf(const KeyName& name) const;
  // From 1 to kMaxMaxRecords. A waiter is an acquire of one key that has no response yet. The holds
  // are those of sessions, plus the attempts that may become one. Re-entries may use twice the
  // limits on waiters, and do not count as holds.
  size_t max_waiters = limits::kDefaultMaxWaiters;
  size_t max_waiters_per_session = limits::kDefaultMaxWaitersPerSession;
  size_t max_holds = limits::kDefaultMaxHolds;
  size_t max_holds_per_session = limits::kDefaultMaxHoldsPerSession;
  // Sessionless locks that this daemon has granted and that have not ended.
  size_t max_sessionless_holds = limits::kDefaultMaxHolds;
  // The first policy; see SetPolicy. Null: everything is allowed, and there are no quotas.
  std::shared_ptr<const AccessPolicy> policy;
  // How many timers, and how many steps of deferred tasks, run from one Advance to the next. At
  // least 1.
  size_t steps_per_turn = limits::kStepsPerTurn;
  // How many automatic renewals (holding/watchdog.h) may be in flight. At least 1.
  size_t renewals_at_once = limits::kRenewalsAtOnce;
};

}  // namespace holdfast::engine
