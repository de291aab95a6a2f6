// SPDX-License-Identifier: Apache-2.0
//
// Validates commands. Each check returns OK, or INVALID_ARGUMENT with the field and what it allows.
#pragma once

#include "absl/status/status.h"
#include "src/engine/api/commands.h"
#include "src/engine/api/engine_options.h"

namespace holdfast::engine {

absl::Status Validate(const OpenSession& command, const EngineOptions& options);
// `on_stream`: the command came on its session's own stream.
absl::Status Validate(const Acquire& command, bool on_stream, const EngineOptions& options);
// Fields of one key are named as in `keys[2].limit`.
absl::Status Validate(const AcquireAll& command, bool on_stream, const EngineOptions& options);
// Rewrites the failure of one key's acquire so that it names that key of the AcquireAll.
absl::Status OfKey(const absl::Status& status, size_t asked);
absl::Status Validate(const Renew& command, const EngineOptions& options);
absl::Status Validate(const Release& command);
absl::Status Validate(const Inspect& command);
absl::Status Validate(const List& command);
absl::Status Validate(const Watch& command);
absl::Status Validate(const CloseSession& command);
absl::Status Validate(const ForceRelease& command);
// For Feed and LostAck.
absl::Status ValidateHoldId(absl::string_view hold_id);
absl::Status ValidateCommandId(absl::string_view command_id);

}  // namespace holdfast::engine
