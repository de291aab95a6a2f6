// SPDX-License-Identifier: Apache-2.0
//
// Failures are absl::Status values. Besides the kinds below, expect these codes:
//   kUnavailable        no daemon, or no store, could serve the request in time
//   kInvalidArgument    the request or the configuration is wrong
//   kCancelled          stop was requested, or the client was closed
//   kUnauthenticated, kPermissionDenied, kResourceExhausted
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "absl/status/status.h"

namespace holdfast {

// Another owner held the lock for the whole wait, or waiting would have deadlocked.
bool IsBusy(const absl::Status& status);

// The caller would wait for itself, as when a reader asks for the write lock.
bool IsSelfWait(const absl::Status& status);

// The lock ended without being released. Another owner may hold it now.
bool IsLost(const absl::Status& status);

// Why a lock was lost, such as "MAX_HOLD" or "FORCED". Empty unless IsLost(status).
std::string LostReason(const absl::Status& status);

// When to try again, if the daemon knows.
std::optional<std::chrono::milliseconds> RetryAfter(const absl::Status& status);

// For mocks: statuses that IsBusy and IsLost recognize.
absl::Status MakeBusyError(const std::string& key);
absl::Status MakeLostError(const std::string& key, const std::string& reason);

}  // namespace holdfast
