// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "absl/status/status.h"

namespace holdfast::cli {

// The status's message, with the API's field names replaced by what the user typed:
// "min_hold must not be longer than max_hold" becomes "--at-least must not be ... --max-hold".
std::string MessageWithFlags(const absl::Status& status);

}  // namespace holdfast::cli
