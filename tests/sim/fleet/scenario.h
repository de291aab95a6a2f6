// SPDX-License-Identifier: Apache-2.0
//
// One seeded run of a fleet: daemons on a store, and clients that move between them. The seed
// chooses the store and one of three profiles:
//  * healthy: no faults, and very different leases in one session;
//  * maintenance: one short fault at a time, which must cost no lock;
//  * chaos: overlapping faults of any length, which may cost locks but never safety.
// At the end all clients crash, and every key must become free.
#pragma once

#include <cstdint>
#include <string>
#include "tests/sim/fleet/checker.h"
#include "tests/sim/fleet/workload.h"

namespace holdfast::sim::fleet {

struct Outcome {
  std::string violation;  // empty: none
  uint64_t digest = 0;    // equal for equal runs
  std::string trace;      // the last events, if requested
};

// At least one client has a session of this kind, and any other has a reconnect grace.
Outcome RunScenario(uint64_t seed, Clients clients, Coverage* coverage, bool with_trace = false);

}  // namespace holdfast::sim::fleet
