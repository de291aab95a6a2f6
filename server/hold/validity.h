// SPDX-License-Identifier: Apache-2.0
//
// How long a client that does no arithmetic with leases and margins may rely on its lock.
#pragma once

#include <algorithm>

#include "absl/time/time.h"
#include "src/base/limits.h"

namespace holdfast::server {

// The client may rely on its lock until `elapsed` + `remaining` after it sent the request.
struct Validity {
  absl::Duration elapsed;
  absl::Duration remaining;
};

// `lease` is an engine::Grant or an engine::RenewAnswer.
template <typename Lease>
Validity ValidityOf(const Lease& lease) {
  const absl::Duration max_hold = lease.max_hold_remaining.value_or(absl::InfiniteDuration());
  return {lease.waited, std::min(lease.lease, max_hold) - SafetyMargin(lease.lease)};
}

}  // namespace holdfast::server
