// SPDX-License-Identifier: Apache-2.0
//
// Builds the store request for a step, in place because this is a hot path.
#pragma once

#include <cstdint>

#include "src/base/store_types.h"
#include "src/engine/records/step.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

// The step must be a take that still has its waiter.
void FillAcquire(const Step& step, uint64_t epoch, const Turn& turn, AcquireOp& take);
void FillRelease(const Step& step, uint64_t epoch, ReleaseOp& release);

}  // namespace holdfast::engine
