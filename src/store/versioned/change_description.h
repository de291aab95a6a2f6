// SPDX-License-Identifier: Apache-2.0
//
// What a service needs to know about a write, because it does not decode the record.
#pragma once

#include "src/base/clock.h"
#include "src/store/versioned/key_entries.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::versioned {

// Sets `due`, `owners`, `new_owner` and `unconcerned` from the result of the entry's running batch.
// Owners are marked as confirmed only during a grace period.
void DescribeChange(const KeyEntry& entry, BootTime now, bool in_grace, Change& change);

}  // namespace holdfast::versioned
