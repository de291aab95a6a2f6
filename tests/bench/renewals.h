// SPDX-License-Identifier: Apache-2.0
//
// How late a daemon renews what is held, as seen from Redis.
#pragma once

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "tests/bench/held_keys.h"
#include "tests/bench/redis_connection.h"

namespace holdfast::bench {

// Looks for `span`, which is at least a third of the lease, at how much is left of the leases of
// some of the admitted `keys`. Answers with the time that 99 % of them were renewed within, after
// a third of their lease was over; a key that was lost counts as one whose lease ended.
absl::StatusOr<absl::Duration> RenewalLateness(const RedisPlace& place, const HeldKeys& keys,
                                               absl::Duration lease, absl::Duration span);

}  // namespace holdfast::bench
