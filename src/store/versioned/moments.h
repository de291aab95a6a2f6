// SPDX-License-Identifier: Apache-2.0
//
// What this daemon knows about the times in a record.
//
// Machines share no clock, so a record stores how much time was left when it was written, and a tag
// that identifies the moment. The daemon that chose the moment knows it exactly. A reader counts
// from when it first saw the tag, which gives only an upper bound: another daemon may see the same
// moment pass earlier. An upper bound is safe for expiring a hold. Only an exact time may be
// promised to a holder.
#pragma once

#include <algorithm>
#include <cstdint>
#include <variant>

#include "absl/container/btree_map.h"
#include "src/base/clock.h"

namespace holdfast::versioned {

// No daemon sees the moment pass before this time, so it is a lower bound too.
struct ExactTime {
  BootTime time;
};

// The moment passes by this time, and may have passed already.
struct UpperBound {
  BootTime time;
};

using Moment = std::variant<ExactTime, UpperBound>;
// The moments of one key, by tag.
using Moments = absl::btree_map<uint64_t, Moment>;

inline BootTime LatestOf(const Moment& moment) {
  return std::visit([](const auto& known) { return known.time; }, moment);
}

inline bool IsUpperBound(const Moments& moments, BootTime time) {
  return std::any_of(moments.begin(), moments.end(), [time](const auto& tagged) {
    const auto* bound = std::get_if<UpperBound>(&tagged.second);
    return bound != nullptr && bound->time == time;
  });
}

}  // namespace holdfast::versioned
