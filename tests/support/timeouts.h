// SPDX-License-Identifier: Apache-2.0
//
// The durations of tests that run on the real clock. See "Time in tests" in tests/README.md.
#pragma once

#include "absl/time/time.h"

namespace holdfast::testing {

// Ends a wait for something that should happen. Only a hang reaches it, and no load does.
inline constexpr absl::Duration kTestTimeout = absl::Seconds(60);

// The max_lease of a store in a test that injects no fault. It gives the store its longest
// response timeout, one minute.
inline constexpr absl::Duration kLongMaxLease = absl::Minutes(5);

// A lease or a delay that must outlast the next few requests, and whose end the test then awaits.
inline constexpr absl::Duration kShortSpan = absl::Seconds(2);

}  // namespace holdfast::testing
