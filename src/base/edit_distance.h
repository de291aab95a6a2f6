// SPDX-License-Identifier: Apache-2.0
//
// The distance between two words, used to suggest the flag or setting that a user may have meant.
#pragma once

#include <cstddef>

#include "absl/strings/string_view.h"

namespace holdfast {

// The Levenshtein distance. Its cost grows with both lengths, so the caller must bound external
// input.
size_t EditDistance(absl::string_view a, absl::string_view b);

}  // namespace holdfast
