// SPDX-License-Identifier: Apache-2.0
//
// Maps an Idempotency-Key, or the command_id of a gRPC call, to the engine's owners and command
// ids.
//
// The store recognizes a repeated acquire by both together, so a retry at any daemon gets the same
// grant. Each attempt of a hold has its own session, and re-enters the lock as the same owner.
#pragma once

#include <string>

#include "absl/strings/string_view.h"
#include "src/base/names.h"
#include "src/engine/api/commands.h"

namespace holdfast::server {

// For the release of another attempt's hold. A release without an id would be proof of a loss
// (src/engine/holding/loss_reports.h).
inline constexpr char kOtherAttemptCommandId[] = "other-attempt";

// Both return an empty string for an empty `idempotency_key`.
std::string IdempotentOwner(absl::string_view idempotency_key, absl::string_view path,
                            absl::string_view principal, const KeyName& name);
std::string IdempotentCommandId(absl::string_view idempotency_key, absl::string_view path);

// Whether the text is a UUID of version 4 or 7, with or without hyphens. Those have random bits, so
// unlike other ids they are evidently not made from a client's data.
bool IsRandomUuid(absl::string_view text);

// Gives a sessionless acquire that names no owner the same one at every daemon, so that the store
// recognizes its retry. Whoever knows the command id can compute that owner, under any identity. So
// only a random UUID gets one; with any other id the engine still makes a random owner.
void DeriveOwner(engine::Acquire& command);
void DeriveOwner(engine::AcquireAll& command);

// Whether all of the owner's acquires are attempts of one request.
bool IsIdempotentOwner(absl::string_view owner);

}  // namespace holdfast::server
