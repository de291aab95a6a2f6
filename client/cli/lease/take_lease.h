// SPDX-License-Identifier: Apache-2.0
//
// Acquires sessionless locks, for `acquire`.
#pragma once

#include "client/cli/common/connection.h"
#include "client/cli/common/options.h"
#include "client/cli/common/several.h"
#include "src/base/clock.h"

namespace holdfast::cli {

struct TakenLease {
  Taken taken;
  BootTime sent;  // of the request that was answered; validity counts from here
};

// The wait also goes on while no daemon is running. An acquire that fails
// or gets a signal is undone, and the signal then ends this process. Call it before any thread is
// started.
absl::StatusOr<TakenLease> TakeLease(const GlobalOptions& global, const AcquireOptions& options);

}  // namespace holdfast::cli
