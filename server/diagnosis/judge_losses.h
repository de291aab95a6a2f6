// SPDX-License-Identifier: Apache-2.0
//
// Findings about lost locks. Pure functions.
#pragma once

#include "server/diagnosis/judge_daemon.h"

namespace holdfast::server {

// The latest incidents of this daemon.
engine::KeyHistory IncidentsOf(const LoopSnapshot& snapshot);

// Reports the recent losses in `history`, one finding for each reason, and whether some may be
// missing. The force-release that caused a loss is looked for there and in `elsewhere`.
void JudgeLosses(const engine::KeyHistory& history, const engine::KeyHistory& elsewhere,
                 const KeyLabel& label, const Check& check);

}  // namespace holdfast::server
