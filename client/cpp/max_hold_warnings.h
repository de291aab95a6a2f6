// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <string>

#include "absl/time/time.h"
#include "holdfast/v1/session.pb.h"

namespace holdfast::client {

// A client's warnings about the limits on its holds. Each is given once. Thread-safe.
class MaxHoldWarnings {
 public:
  // `default_max_hold` is 0 if the daemon has none.
  void CheckLease(const v1::AcquireAllRequest& request, absl::Duration default_max_hold);
  // Does not block.
  void OnNearMaxHold(const std::string& key, absl::Duration default_max_hold);
  // For a session that is too large to resume. Does not block.
  void OnTooManyHolds();

 private:
  std::atomic<bool> warned_of_lease_ = false;
  std::atomic<bool> warned_of_age_ = false;
  std::atomic<bool> warned_of_count_ = false;
};

}  // namespace holdfast::client
