// SPDX-License-Identifier: Apache-2.0
//
// ZooKeeper (3.6 and later) as a RecordService (src/store/versioned/record_service.h). A record is
// a node, a Change is one transaction, and a revision is its zxid.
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
  std::function<uint64_t()> random;  // must be unpredictable and differ between daemons
  absl::Duration max_lease = {};     // the timeouts follow from it
  // How often it looks for expired records.
  absl::Duration upkeep_interval = absl::Seconds(5);
};

// Fails if the URL is invalid. `loop` must run once more after the service is destroyed.
absl::StatusOr<std::unique_ptr<versioned::RecordService>> MakeZooKeeperService(
    const ZooKeeperServiceOptions& options, uv_loop_t* loop);

}  // namespace holdfast
