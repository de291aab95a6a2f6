// SPDX-License-Identifier: Apache-2.0
//
// How long the startup check waits for the store. Kubernetes keeps a pod out of service while its
// sidecar has not started, so a sidecar waits for a bounded time, and only at the pod's first
// start.
#pragma once

#include <atomic>
#include <string>

#include "absl/time/time.h"
#include "server/loop/loop_snapshot.h"
#include "src/base/clock.h"

namespace holdfast::server {

// Why the daemon has not yet been able to use its store. Empty once it has.
std::string StartupFailure(const LoopSnapshot& loop);

// Thread-safe.
class StartupWait {
 public:
  // `limit` may be infinite. If the file `marker` exists, the wait is over from the start. An empty
  // path means no marker.
  StartupWait(const Clock* clock, absl::Duration limit, std::string marker);

  // Whether the store has been reached or the limit has passed. Creates the marker before it first
  // returns true.
  bool IsOver(const LoopSnapshot& loop);

 private:
  const Clock& clock_;
  const BootTime started_;
  const absl::Duration limit_;
  const std::string marker_;
  std::atomic<bool> over_;
};

}  // namespace holdfast::server
