// SPDX-License-Identifier: Apache-2.0
//
// Findings about the daemon's files, certificates and policy. Pure functions.
#pragma once

#include "absl/time/time.h"
#include "server/access/denial_counts.h"
#include "server/config/file_report.h"
#include "server/loop/loop_snapshot.h"
#include "src/store/diagnosis.h"

namespace holdfast::server {

// Files that cannot be used, and certificates that expire within a week.
void JudgeFiles(const FileReport& report, absl::Time now, Findings* findings);

// Recent denials that keep clients from locking, and locks that a policy change has ended.
void JudgePolicyEffects(const DenialCounts& denials, const LoopSnapshot& snapshot,
                        Findings* findings);

}  // namespace holdfast::server
