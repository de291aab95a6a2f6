// SPDX-License-Identifier: Apache-2.0
//
// Sizes as people write them: 65536, 64KiB, 4MiB, 1GiB.
#pragma once

#include <cstddef>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace holdfast::server {

// A whole number, also in the form 1e+06, in which Helm renders large values.
bool ParseCount(absl::string_view text, size_t* count);

// INVALID_ARGUMENT where `text` is no size or does not fit.
absl::StatusOr<size_t> ParseByteSize(absl::string_view text);

// The shortest text that ParseByteSize reads as `bytes`.
std::string ByteSizeText(size_t bytes);

}  // namespace holdfast::server
