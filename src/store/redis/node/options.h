// SPDX-License-Identifier: Apache-2.0
//
// The settings of a Redis store.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "src/base/clock.h"
#include "src/base/limits.h"
#include "src/store/redis/net/log.h"

namespace holdfast {

struct RedisStoreOptions {
  std::string url;
  std::string prefix = "holdfast:";
  // The length of a full grace period. No lease may be longer.
  absl::Duration max_lease = limits::kDefaultMaxLease;
  // The operator vouches that no lock is in use. The first successful connection of this process
  // then opens no grace period, and ends one that runs. Later connections are not affected.
  bool no_grace = false;
  // How many replicas must have a grant or a renewal before it counts; 0: none.
  size_t acked_replicas = 0;
  // Whether this daemon helps to end a grace period by the roster (src/store/roster.h).
  bool uses_roster = true;
  std::string daemon_id;  // for the log
  // For the jitter of reconnects, and for the id under which this daemon registers at the server.
  std::function<uint64_t()> random;
  const Clock* clock = nullptr;  // outlives the store
  redis::LogFunction log;        // may be empty

  // Replaces the response timeout that follows from `max_lease`.
  std::optional<absl::Duration> reply_timeout = {};
};

}  // namespace holdfast
