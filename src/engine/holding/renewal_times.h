// SPDX-License-Identifier: Apache-2.0
//
// When holds are renewed: on common ticks, so that many go to the store in one call.
//
// Where there are thousands, each has a tick of its own in every third of its lease, whenever it
// was taken or renewed last. So the store has the same to do all the time, also after all of them
// were taken in one go, or had to wait for it together.
#pragma once

#include <cstddef>
#include <cstdint>

#include "src/base/clock.h"

namespace holdfast::engine {

// After `last`, when it was granted or renewed, by a third of the lease at most. `hold`: its
// number, in the order of the grants; `holds`: how many there are now.
BootTime NextRenewal(BootTime last, int64_t lease_ns, uint64_t hold, size_t holds);

}  // namespace holdfast::engine
