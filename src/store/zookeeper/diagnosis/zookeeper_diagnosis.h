// SPDX-License-Identifier: Apache-2.0
//
// Checks whether a ZooKeeper store is reachable and set up safely for locks, and returns findings
// for `holdfast doctor`. src/store/diagnosis.h describes such checks.
#pragma once

#include "src/store/diagnosis.h"
#include "src/store/zookeeper/zookeeper_url.h"

namespace holdfast::zookeeper {

Findings DiagnoseZooKeeper(const ZooKeeperUrl& url, const ProbeTimer& timer);

}  // namespace holdfast::zookeeper
