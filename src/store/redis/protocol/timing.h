// SPDX-License-Identifier: Apache-2.0
//
// Times on which the failover scripts and the daemon must agree.
#pragma once

#include <algorithm>

#include "absl/time/time.h"

namespace holdfast::redis {

// A daemon that has not written its registry entry for this long counts as paused. An entry is
// valid for two longest leases plus twice this time. So the entry at a replica whose data still
// counts as recent covers all that the daemon grants until it would count as paused.
inline absl::Duration PauseAfter(absl::Duration max_lease) {
  return std::max(max_lease / 3, absl::Seconds(3));
}
// By how much the clocks of servers may differ, and theirs from the daemon's while a server is
// down.
inline constexpr absl::Duration kClockSkew = absl::Seconds(1);
// How long a cluster's failovers take the full grace period after a daemon of a release without
// shard registries was last seen. Its --max-lease is not known.
inline constexpr absl::Duration kUnregisteredFor = absl::Minutes(10);
// Estimates of a grace period's end that differ by less are the same one.
inline constexpr absl::Duration kGraceTolerance = absl::Milliseconds(50);
// How long a new connection waits for the replicas to have its registry entry before it is used.
inline constexpr absl::Duration kReplicaWait = absl::Milliseconds(300);

}  // namespace holdfast::redis
