// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "src/store/diagnosis.h"
#include "src/store/redis/diagnosis/facts.h"

namespace holdfast::redis {

// Adds the findings about one primary that could be reached. Pure.
void JudgeServer(const ServerFacts& server, const DiagnosisSettings& settings, Findings* findings);

}  // namespace holdfast::redis
