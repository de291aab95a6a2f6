// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <stop_token>

#include "client/cpp/lock_state.h"
#include "holdfast/lock.h"

namespace holdfast::client {

// The application's handle to a lock. Its copy in a forked child holds nothing, and leaves the
// state alone.
Lock MakeLock(std::shared_ptr<LockState> state);

std::stop_token StoppedToken();

}  // namespace holdfast::client
