// SPDX-License-Identifier: Apache-2.0
//
// The acquire of one key of a set, with the engine as its caller.
#pragma once

#include <memory>

#include "src/base/clock.h"
#include "src/engine/multikey/acquire_set.h"
#include "src/engine/records/waiter.h"

namespace holdfast::engine {

// It waits as long as sets.h says.
std::unique_ptr<Waiter> WaiterFor(const AcquireSet& set, size_t member, BootTime now);

}  // namespace holdfast::engine
