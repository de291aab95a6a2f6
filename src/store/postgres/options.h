// SPDX-License-Identifier: Apache-2.0
//
// The options of the PostgreSQL service (postgres_service.h).
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "src/base/clock.h"

namespace holdfast {

struct PostgresServiceOptions {
  std::string url;                        // src/store/postgres/postgres_url.h
  const Clock* clock = nullptr;           // must outlive the service
  const WallClock* wall_clock = nullptr;  // the same
  std::function<uint64_t()> random;       // must differ between daemons
  absl::Duration max_lease = {};          // the length of a grace period
  // Writes are refused unless a commit waits for this many standbys. From 1 on, the operator
  // promises to promote only a standby that has every commit.
  size_t required_standbys = 0;
  std::function<void(const std::string&)> log_info = nullptr;
  std::function<void(const std::string&)> log_warning = nullptr;
  bool uses_roster = false;  // it takes a seat (src/store/roster.h)
};

}  // namespace holdfast
