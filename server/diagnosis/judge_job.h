// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "src/engine/api/events.h"
#include "src/store/diagnosis.h"

namespace holdfast::server {

// Describes the last run, the last success and the last refusal in a key's history. Adds nothing if
// the key has no job. A failed job is no fault of the lock service, so it is no warning.
void JudgeJob(const engine::InspectAnswer& state, const Check& check);

}  // namespace holdfast::server
