// SPDX-License-Identifier: Apache-2.0
//
// The checks of a ZooKeeper store. See src/store/diagnosis.h.
#pragma once

#include "src/store/diagnosis.h"
#include "src/store/zookeeper/zookeeper_url.h"

namespace holdfast::zookeeper {

Findings DiagnoseZooKeeper(const ZooKeeperUrl& url, const ProbeTimer& timer);

}  // namespace holdfast::zookeeper
