// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <stop_token>
#include <string>

#include "client/lib/unary_calls.h"
#include "holdfast/key_state.h"

namespace holdfast::client {

// Implements LockClient::Inspect.
absl::StatusOr<KeyState> InspectKey(UnaryCalls& unary, const std::string& key_namespace,
                                    const std::string& key, const std::stop_token& stop);

}  // namespace holdfast::client
