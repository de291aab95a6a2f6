// SPDX-License-Identifier: Apache-2.0
//
// Acquires sessionless locks, for `acquire` and `hold`.
#pragma once

#include <memory>

#include "client/cli/common/connection.h"
#include "client/cli/common/options.h"
#include "client/cli/common/several.h"
#include "src/base/clock.h"

namespace holdfast::cli {

struct TakenLease {
  Taken taken;
  BootTime sent;                     // of the request that was answered; validity counts from here
  std::unique_ptr<Daemons> daemons;  // connected to the one that responded
};

// With `outlasts_outages`, the wait also goes on while no daemon is running. An acquire that fails
// or gets a signal is undone, and the signal then ends this process. Call it before any thread is
// started.
absl::StatusOr<TakenLease> TakeLease(const GlobalOptions& global, const AcquireOptions& options,
                                     bool outlasts_outages);

}  // namespace holdfast::cli
