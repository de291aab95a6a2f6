// SPDX-License-Identifier: Apache-2.0
//
// Releases a lock of `hold` without its session.
#pragma once

#include "client/cli/common/report.h"
#include "client/lib/unary_calls.h"

namespace holdfast::cli {

// Retries through an outage for the connect timeout, and beyond it while the lock may be valid: up
// to `valid_until`, or later if it is renewed here. Fails with the loss if the lock did not last
// until now.
absl::Status ReleaseLease(client::UnaryCalls& calls, const v1::Grant& grant, BootTime valid_until,
                          const Report& report);

}  // namespace holdfast::cli
