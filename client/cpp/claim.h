// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <stop_token>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "holdfast/v1/types.pb.h"

namespace holdfast::client {

// One count on a hold, as the daemon granted it. Claims that re-enter locally share it.
struct Share {
  v1::Grant grant;
  uint32_t limit = 0;
  absl::Duration lease;  // as requested
  bool has_heartbeat = false;
  int claims = 1;  // guarded by the session's mutex; 0: released
};

// One successful acquire: a share of each of its holds, in the order of the keys.
struct Claim {
  std::vector<std::shared_ptr<Share>> shares;
  bool scoped = false;    // the library knows that work runs under it until its release
  bool released = false;  // guarded by the session's mutex
  std::atomic<std::thread::id> thread;  // that works under it, if the lock is bound to one
  std::stop_source stop;

  const v1::Grant& first_grant() const { return shares.front()->grant; }
  // Only the first call counts: a loss, or OK for the release. It does not request the stop.
  void End(const absl::Status& loss) {
    const std::lock_guard lock(mutex_);
    if (ended_) return;
    loss_ = loss;
    ended_ = true;
  }
  absl::Status loss() const { return ended_ ? loss_ : absl::OkStatus(); }

 private:
  std::mutex mutex_;  // std::call_once would make a system call for every lock
  std::atomic<bool> ended_ = false;
  absl::Status loss_;
};

}  // namespace holdfast::client
