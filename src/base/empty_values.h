// SPDX-License-Identifier: Apache-2.0
//
// Works around CLI11, which takes the next argument as the value of a flag whose value is empty, as
// in `--note="$NOTE"`.
#pragma once

#include <string>
#include <vector>

namespace holdfast {

// Replaces "--note=" by the two arguments "--note" and "". Arguments after "--" stay as they are.
std::vector<std::string> SplitEmptyValues(const std::vector<std::string>& arguments);

}  // namespace holdfast
