// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <stop_token>

#include "client/cpp/unary_calls.h"
#include "holdfast/sessionless_lock.h"

namespace holdfast::client {

// Implements LockClient::AcquireSessionless for a valid request. `stop` must also stop when the
// client is closed.
absl::StatusOr<SessionlessLock> AcquireWithoutSession(const std::shared_ptr<UnaryCalls>& unary,
                                                      v1::AcquireRequest request,
                                                      absl::Duration wait,
                                                      const std::stop_token& stop);

}  // namespace holdfast::client
