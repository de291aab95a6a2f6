// SPDX-License-Identifier: Apache-2.0
//
// One scenario of the search: daemons under load, and a random sequence of faults. No fault waits
// for recovery from the one before.
#pragma once

#include "tests/failover/servers.h"
#include "tests/failover/world.h"

namespace holdfast::failover {

// kRestarts: a lone server restarts once or twice, so that rosters often decide.
// kLostReleases: the same, after releases that no daemon repeats.
enum class Faults { kAll, kRestarts, kLostReleases };

// The result is world.violation().
void RunScenario(World& world, Topology topology, Faults faults = Faults::kAll);

}  // namespace holdfast::failover
