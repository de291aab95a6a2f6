// SPDX-License-Identifier: Apache-2.0
//
// Findings about one key. Pure functions.
#pragma once

#include "absl/status/statusor.h"
#include "server/diagnosis/judge_daemon.h"
#include "src/engine/api/commands.h"
#include "src/store/diagnosis.h"

namespace holdfast::server {

// The key that the caller asked about.
void JudgeKey(const KeyName& name, const absl::StatusOr<engine::InspectAnswer>& state,
              Findings* findings);

// The key whose wait queue was long most recently; a free key if there is none.
void JudgeHotKey(const absl::StatusOr<engine::InspectAnswer>& state, const KeyLabel& label,
                 Findings* findings);

}  // namespace holdfast::server
