// SPDX-License-Identifier: Apache-2.0
//
// Parses and prints durations such as 250ms, 5s, 3m, 1h and 1m30s. Every number but 0 needs a unit.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace holdfast {

// Returns INVALID_ARGUMENT, naming `field`, if `text` is not a duration or is negative.
absl::StatusOr<absl::Duration> ParseDuration(absl::string_view text, absl::string_view field);

// The text that ParseDuration reads, to the millisecond. Zero is "0", and infinite is "never".
std::string DurationText(absl::Duration duration);

}  // namespace holdfast
