// SPDX-License-Identifier: Apache-2.0
//
// Acquires sessionless locks, for `acquire` and `hold`.
#pragma once

#include "client/cli/common/options.h"
#include "client/cli/common/several.h"
#include "src/base/clock.h"

namespace holdfast::cli {

struct TakenLease {
  Taken taken;
  BootTime sent;  // of the request that was answered; validity counts from here
};

// A daemon that is shutting down is skipped. With `outlasts_outages`, the wait also goes on while
// no daemon is available; a grant whose response was lost then stays until its lease ends.
absl::StatusOr<TakenLease> TakeLease(const GlobalOptions& global, const AcquireOptions& options,
                                     bool outlasts_outages);

}  // namespace holdfast::cli
