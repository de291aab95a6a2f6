// SPDX-License-Identifier: Apache-2.0
//
// Checks whether replicas, sentinels, a cluster or the servers of a Redlock are set up safely for
// locks. These functions do no I/O: they turn the facts that collect.h has gathered into findings
// for the operator (src/store/diagnosis.h).
#pragma once

#include "absl/types/span.h"
#include "src/store/diagnosis.h"
#include "src/store/redis/diagnosis/facts.h"

namespace holdfast::redis {

// Of a primary that has responded to INFO: its replicas, and its exposure to split-brain.
void JudgeReplication(const ServerFacts& server, const DiagnosisSettings& settings,
                      Findings* findings);

void JudgeSentinels(absl::Span<const SentinelFacts> sentinels, Findings* findings);
// Returns whether they allow the commands that confirm the primary.
bool JudgeConfirmation(absl::Span<const SentinelFacts> sentinels, Findings* findings);

// `state` is a node's CLUSTER INFO.
void JudgeCluster(const absl::StatusOr<Fields>& state, absl::Span<const ServerFacts> primaries,
                  Findings* findings);

// Reports the servers that cannot be reached, and those that are listed twice and so would vote
// twice.
void JudgeRedlock(absl::Span<const ServerFacts> servers, Findings* findings);

// Whether a lock with this lease survives the time that Sentinel or a cluster needs to fail over.
void JudgeFailoverTime(absl::Span<const SentinelFacts> sentinels, absl::Duration lease,
                       Findings* findings);
void JudgeFailoverTime(absl::Span<const ServerFacts> primaries, absl::Duration lease,
                       Findings* findings);

}  // namespace holdfast::redis
