// SPDX-License-Identifier: Apache-2.0
//
// Keeps and releases the sessionless locks of `hold`.
#pragma once

#include <functional>
#include <vector>

#include "client/cli/common/report.h"
#include "client/lib/unary_calls.h"

namespace holdfast::cli {

// Renews each lock until it has ended, or until `should_stop`, which is polled. `sent`: when the
// request for the grants was.
void KeepAlive(client::UnaryCalls& calls, const std::vector<v1::Grant>& grants, BootTime sent,
               const std::function<bool()>& should_stop);

// Retries through an outage for the connect timeout, and beyond it while the lock may be valid: up
// to `valid_until`, or later if it is renewed here. Fails with the loss if the lock did not last
// until now.
absl::Status ReleaseLease(client::UnaryCalls& calls, const v1::Grant& grant, BootTime valid_until,
                          const Report& report);

}  // namespace holdfast::cli
