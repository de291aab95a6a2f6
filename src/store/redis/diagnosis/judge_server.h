// SPDX-License-Identifier: Apache-2.0
//
// Checks whether one Redis server is set up safely for locks. It does no I/O: it turns the facts
// that collect.h has gathered into findings for the operator (src/store/diagnosis.h).
#pragma once

#include "src/store/diagnosis.h"
#include "src/store/redis/diagnosis/facts.h"

namespace holdfast::redis {

// Adds the findings about one primary that could be reached.
void JudgeServer(const ServerFacts& server, const DiagnosisSettings& settings, Findings* findings);

}  // namespace holdfast::redis
