// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <array>
#include <cstdint>

#include "absl/strings/string_view.h"
#include "src/base/clock.h"

namespace holdfast::server {

// What was refused. All but kOther keep a client from locking.
enum class DenialKind : uint8_t { kAuthenticate, kAcquire, kQuota, kOther };
inline constexpr std::array<absl::string_view, 4> kDenialKindNames = {"authenticate", "acquire",
                                                                      "quota", "other"};

struct DenialCount {
  uint64_t total = 0;  // since the start
  BootTime last = {};
};
// Indexed by DenialKind.
using DenialCounts = std::array<DenialCount, kDenialKindNames.size()>;

}  // namespace holdfast::server
