// SPDX-License-Identifier: Apache-2.0
//
// PostgreSQL (13 and later) as a service of versioned records
// (src/store/versioned/record_service.h). It has one connection, to the primary. A record is a row,
// and a revision comes from a sequence.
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
};

// A failure is the URL's. `loop` must outlive the service by a turn.
absl::StatusOr<std::unique_ptr<versioned::RecordService>> MakePostgresService(
    const PostgresServiceOptions& options, uv_loop_t* loop);

}  // namespace holdfast
