// SPDX-License-Identifier: Apache-2.0
//
// Times on which the failover scripts and the daemon must agree. The registry lists the daemons
// that may hold locks, so that a promoted replica knows which of them must reclaim before its grace
// period can end early (docs/internals/store-internals.md, "Failover").
#pragma once

#include <algorithm>

#include "absl/time/time.h"

namespace holdfast::redis {

// A daemon that has not written its registry entry for this long counts as paused. An entry is
// valid for twice the longest lease plus twice this time. That allows for a replica's lag: as long
// as its data counts as recent, its copy of the entry covers every lock that the daemon grants
// before it would count as paused.
inline absl::Duration PauseAfter(absl::Duration max_lease) {
  return std::max(max_lease / 3, absl::Seconds(3));
}
// By how much the clocks of servers may differ, and theirs from the daemon's while a server is
// down.
inline constexpr absl::Duration kClockSkew = absl::Seconds(1);
// A daemon of an older release is in no shard's registry, and its --max-lease is not known. For
// this long after one was last seen, every failover in a cluster has the full grace period.
inline constexpr absl::Duration kUnregisteredFor = absl::Minutes(10);
// Estimates of a grace period's end that differ by less are the same one.
inline constexpr absl::Duration kGraceTolerance = absl::Milliseconds(50);
// With Sentinel, a grace period is over once the primary has been confirmed after its end. That
// takes about this long.
inline constexpr absl::Duration kConfirmationTime = absl::Milliseconds(200);
// How long a new connection waits for the replicas to have its registry entry before it is used.
inline constexpr absl::Duration kReplicaWait = absl::Milliseconds(300);

}  // namespace holdfast::redis
