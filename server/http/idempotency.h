// SPDX-License-Identifier: Apache-2.0
//
// Maps an Idempotency-Key to the engine's owners and command ids.
//
// All attempts of an acquire have one owner, so a retry at any daemon gets the same lock. Only
// those at one daemon share a command id: elsewhere a retry is a re-entry. Otherwise the first
// daemon could undo its abandoned attempt after the second has sent the same grant to the client.
#pragma once

#include <string>

#include "absl/strings/string_view.h"
#include "src/base/names.h"

namespace holdfast::server {

// Both return an empty string for an empty `idempotency_key`.
std::string IdempotentOwner(absl::string_view idempotency_key, absl::string_view path,
                            absl::string_view principal, const KeyName& name);
std::string IdempotentCommandId(absl::string_view idempotency_key, absl::string_view path,
                                absl::string_view daemon_id);

// Whether all of the owner's acquires are attempts of one request.
bool IsIdempotentOwner(absl::string_view owner);

}  // namespace holdfast::server
