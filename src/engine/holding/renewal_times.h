// SPDX-License-Identifier: Apache-2.0
//
// Chooses when a hold is renewed. Renewals fall on common ticks, so that many share one call to the
// store.
//
// With thousands of holds, each gets a fixed tick in every third of its lease, regardless of when
// it was granted. So the store's load is even, also if all holds were acquired at once or were
// delayed by the same outage.
#pragma once

#include <cstddef>
#include <cstdint>

#include "src/base/clock.h"

namespace holdfast::engine {

// A time at most a third of the lease after `last`, the grant or the latest renewal. `hold` is the
// hold's id, and `holds` is the number of all holds.
BootTime NextRenewal(BootTime last, int64_t lease_ns, uint64_t hold, size_t holds);

}  // namespace holdfast::engine
