// SPDX-License-Identifier: Apache-2.0
//
// Validates a key's record after it was decoded, because its numbers may be corrupt or written by
// another program. A record with a number out of range is not a lock, and the store must leave it
// unchanged.
#pragma once

#include <cstdint>

#include "src/base/clock.h"
#include "src/store/table/lock_record.h"

namespace holdfast::table {

// An invalid number becomes a value that IsInRange() rejects.
uint32_t CountFrom(int64_t number);
Mode ModeFrom(int64_t number);

// Whether a store could have written this record by `now`.
bool IsInRange(const KeyRecord& record, BootTime now);

}  // namespace holdfast::table
