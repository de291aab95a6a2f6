// SPDX-License-Identifier: Apache-2.0
//
// ZooKeeper (3.6 and later) as a service of versioned records
// (src/store/versioned/record_service.h). A Change is one transaction of ZooKeeper; a revision is
// its zxid.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "src/base/clock.h"
#include "src/store/versioned/record_service.h"

namespace holdfast {

struct ZooKeeperServiceOptions {
  std::string url;                   // src/store/zookeeper/zookeeper_url.h
  const Clock* clock = nullptr;      // must outlive the service
  std::function<uint64_t()> random;  // must differ between daemons, and cannot be foreseen
  absl::Duration max_lease = {};     // the timeouts follow from it
  // How often it looks for records that need not be kept any longer.
  absl::Duration upkeep_interval = absl::Seconds(5);
};

// A failure is the URL's. `loop` must outlive the service by a turn.
absl::StatusOr<std::unique_ptr<versioned::RecordService>> MakeZooKeeperService(
    const ZooKeeperServiceOptions& options, uv_loop_t* loop);

}  // namespace holdfast
