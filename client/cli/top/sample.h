// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "holdfast/v1/admin.pb.h"
#include "holdfast/v1/lock.pb.h"

namespace holdfast::cli {

// A key that is held, or was granted since the last refresh.
struct LockRow {
  v1::KeyState state;
  double grants_per_second = 0;
};

// One refresh of `holdfast top`. A failure is text for the screen, and empty if there was none.
struct Sample {
  std::string failure;  // of listing the locks
  std::vector<LockRow> locks;
  bool truncated = false;
  std::string grace_period;  // if there is one, and no lock that shows it

  std::string sessions_failure;
  std::vector<v1::SessionInfo> sessions;

  bool has_rates = false;  // false while events cannot be watched
  bool missed_events = false;
  double grants_per_second = 0;
  uint64_t losses = 0;  // since the start
  v1::WatchEvent last_loss;
};

}  // namespace holdfast::cli
