// SPDX-License-Identifier: Apache-2.0
//
// Findings about replicas, sentinels, clusters and Redlock quorums. Pure functions.
#pragma once

#include "absl/types/span.h"
#include "src/store/diagnosis.h"
#include "src/store/redis/diagnosis/facts.h"

namespace holdfast::redis {

// Of a primary that has responded to INFO: its replicas, and its exposure to split-brain.
void JudgeReplication(const ServerFacts& server, const DiagnosisSettings& settings,
                      Findings* findings);

void JudgeSentinels(absl::Span<const SentinelFacts> sentinels, Findings* findings);

// `state` is a node's CLUSTER INFO.
void JudgeCluster(const absl::StatusOr<Fields>& state, absl::Span<const ServerFacts> primaries,
                  Findings* findings);

// Reports the servers that cannot be reached or have a vote twice.
void JudgeRedlock(absl::Span<const ServerFacts> servers, Findings* findings);

}  // namespace holdfast::redis
