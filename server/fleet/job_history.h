// SPDX-License-Identifier: Apache-2.0
//
// Adds the stored events of a job to its key's history. Pure functions.
#pragma once

#include <vector>

#include "server/fleet/fleet_view.h"

namespace holdfast::server {

// `events` has the key's events from other sources, in any order. One that the job's slots also
// have is not repeated, but gets its client from there.
void AddJobEvents(const KeyName& name, const FleetView& view,
                  std::vector<engine::HistoryEvent>& events);

}  // namespace holdfast::server
