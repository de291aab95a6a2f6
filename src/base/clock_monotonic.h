// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>

namespace holdfast {

// CLOCK_MONOTONIC, for systemd, which measures by it. Everything else uses clock.h. Safe to call
// from any thread.
int64_t MonotonicMicros();

}  // namespace holdfast
