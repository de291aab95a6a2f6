// SPDX-License-Identifier: Apache-2.0
//
// Makes the statuses that holdfast/errors.h recognizes.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "client/lib/dialer.h"
#include "client/lib/session.h"
#include "client/lib/stop.h"
#include "holdfast/errors.h"

namespace holdfast::client {

absl::Status BusyError(const std::string& key, v1::NotAcquiredReason reason,
                       const google::protobuf::RepeatedPtrField<v1::Holder>& holders = {});
absl::Status SelfWaitError(absl::string_view message);
absl::Status LostError(const std::string& key, const Loss& loss);

// Writes a line to standard error.
void Warn(const std::string& message);
// For a thread that keeps locks alive, because standard error can block.
void WarnInBackground(std::string message);

bool IsDeadlock(const absl::Status& status);
// If an acquire was refused because its owner holds a key in another mode, the request's field that
// names the key: "mode" or "keys[N].mode". Else empty.
std::string ModeConflictField(const absl::Status& status);
// Whether new acquires need another session.
bool RetiresSession(const absl::Status& status);
// Maps a failure of a session or a call to the documented kinds.
absl::Status PublicError(const absl::Status& status);
// Adds advice to an UNAVAILABLE status if no daemon was ever reached.
absl::Status WithAdvice(const Dialer& dialer, const absl::Status& status);
// Both of the above for a result of UnaryCalls. An outage names its daemon.
absl::Status PublicCallError(const Dialer& dialer, const absl::Status& status);

}  // namespace holdfast::client
