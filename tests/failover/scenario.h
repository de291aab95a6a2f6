// SPDX-License-Identifier: Apache-2.0
//
// One scenario of the search: daemons under load, and a random sequence of faults. No fault waits
// for recovery from the one before.
#pragma once

#include "tests/failover/servers.h"
#include "tests/failover/world.h"

namespace holdfast::failover {

// The result is world.violation().
void RunScenario(World& world, Topology topology);

}  // namespace holdfast::failover
