// SPDX-License-Identifier: Apache-2.0
//
// Lets a command start in the foreground, and go on in the background once it has succeeded.
#pragma once

#include <functional>

#include "absl/status/statusor.h"

namespace holdfast::cli {

// Leaves the caller's session and closes all inherited descriptors, so that neither a signal to
// the caller's process group nor a reader of its pipes is affected. It then calls `last_step`, and
// lets the foreground process return.
using Detach = std::function<void(const std::function<void()>& last_step)>;

// Runs `body` in a child process. Returns 0 once that has called Detach, or else its exit code.
// Until then the child dies with this process. Call it before any thread is started.
absl::StatusOr<int> RunDetachable(const std::function<int(const Detach&)>& body);

}  // namespace holdfast::cli
