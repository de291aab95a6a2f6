// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "holdfast/v1/admin.pb.h"
#include "src/engine/api/commands.h"

namespace holdfast::server {

struct FleetView;

// What the daemons on the store have published, with this daemon's own state as it is now.
struct FleetReport {
  struct ContendedKey {
    KeyName name;
    uint32_t waiters = 0;
    absl::Duration longest_wait = {};
  };

  v1::ListDaemonsResponse daemons;
  std::vector<ContendedKey> contended;  // the longest wait first
  engine::KeyHistory incidents;         // the latest losses and force-releases of other daemons
};

using OnFleetReport = std::function<void(absl::StatusOr<FleetReport>)>;

FleetReport ReportOf(const FleetView& view, v1::DaemonInfo self,
                     const std::vector<engine::KeyWaiters>& own_waiters);

}  // namespace holdfast::server
