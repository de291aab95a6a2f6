// SPDX-License-Identifier: Apache-2.0
//
// One point of the console's charts, over all namespaces.
#pragma once

#include <cstddef>
#include <optional>

#include "server/loop/loop_snapshot.h"

namespace holdfast::server {

struct Sample {
  BootTime at;
  size_t holds = 0;
  size_t waiters = 0;
  // Per second, since the previous sample.
  double acquired = 0;
  double not_acquired = 0;
  double lost = 0;
  // Means since the previous sample; unset if nothing was measured.
  std::optional<double> wait_seconds;
  std::optional<double> store_seconds;
};

// `before` is older than `now`.
Sample SampleBetween(const LoopSnapshot& before, const LoopSnapshot& now);

}  // namespace holdfast::server
