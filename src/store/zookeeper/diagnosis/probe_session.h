// SPDX-License-Identifier: Apache-2.0
//
// Checks the login and the leader's clock, for `holdfast doctor`.
#pragma once

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "src/store/diagnosis.h"
#include "src/store/zookeeper/zookeeper_url.h"

namespace holdfast::zookeeper {

// Reads the node that daemons keep rewriting, in a session of its own, and blocks until then.
// Returns the node's modification time minus this machine's time. PERMISSION_DENIED if the URL's
// user may not read it, NOT_FOUND if no daemon has created it.
absl::StatusOr<absl::Duration> ReadClockNode(const ZooKeeperUrl& url, const ServerAddress& server,
                                             const ProbeTimer& timer);

}  // namespace holdfast::zookeeper
