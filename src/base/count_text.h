// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>

namespace holdfast {

// The number with separators, for messages: "1,000,000".
std::string CountText(uint64_t count);

}  // namespace holdfast
