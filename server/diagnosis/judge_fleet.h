// SPDX-License-Identifier: Apache-2.0
//
// Findings about all daemons on the store. Pure functions.
#pragma once

#include "absl/status/statusor.h"
#include "server/diagnosis/judge_daemon.h"
#include "server/fleet/fleet_report.h"

namespace holdfast::server {

// Dead daemons, settings that differ, the most contended keys, and losses at other daemons.
void JudgeFleet(const absl::StatusOr<FleetReport>& report, const engine::KeyHistory& own_incidents,
                const KeyLabel& label, Findings* findings);

}  // namespace holdfast::server
