// SPDX-License-Identifier: Apache-2.0
//
// What the clients of a scenario share.
#pragma once

#include <vector>
#include "client/lib/validity.h"
#include "tests/sim/fleet/checker.h"
#include "tests/sim/fleet/node.h"

namespace holdfast::sim::fleet {

enum class Clients {
  kWithGrace,
  kDetachable,  // it moves only on drain, and any break ends it
  kDefault,     // it survives breaks, on a direct or a remote connection
};

struct Workload {
  World* world = nullptr;
  Checker* checker = nullptr;
  const Nodes* nodes = nullptr;
  std::vector<absl::Duration> leases = {};
  Nanos longest_work = 0;                     // under one lock
  Nanos longest_restart = 50 * kMillisecond;  // before a detached client finds a daemon
  bool running = true;                        // false: all clients have crashed
};

// As the gRPC front and the client library convert it.
inline client::GrantTimes TimesOf(const engine::Grant& grant) {
  return {grant.waited, grant.lease, grant.max_hold_remaining, SafetyMargin(grant.lease),
          grant.lease_class};
}

}  // namespace holdfast::sim::fleet
