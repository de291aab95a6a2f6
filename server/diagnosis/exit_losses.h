// SPDX-License-Identifier: Apache-2.0
//
// A daemon that crashes or drains is gone before Prometheus can scrape its last losses, and its pod
// may never return. The other daemons, and its successor, report them from the store.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "server/fleet/fleet_report.h"
#include "server/loop/engine_loop.h"
#include "server/loop/loop_snapshot.h"
#include "src/base/clock.h"

namespace holdfast::server {

// Thread-safe.
class ExitLosses {
 public:
  // Both outlive it.
  ExitLosses(EngineLoop* loop, const Clock* clock) : loop_(*loop), clock_(*clock) {}

  // Locks that were lost in the last 10 minutes at daemons that no longer run, by loss reason,
  // "crashed" or "not_resumed". Reads the store if that is due, and waits briefly for it. The more
  // daemons there are, the more rarely each one reads, so that the store's load grows linearly.
  std::map<std::string, uint64_t> Recent(const LoopSnapshot& snapshot);

 private:
  struct Loss {
    std::string reason;
    uint64_t locks;
    BootTime counts_until;
  };
  // Shared with the loop's callback, which may outlive the rest.
  struct State {
    std::mutex mutex;  // guards the rest
    std::condition_variable answered;
    int reading = 0;  // requests
    BootTime next_read;
    std::vector<Loss> losses;
    std::vector<Loss> handovers;

    void Take(const absl::StatusOr<FleetReport>& report, BootTime asked);
    void Take(const absl::StatusOr<std::vector<EngineLoop::Handover>>& open, BootTime asked);
  };

  EngineLoop& loop_;
  const Clock& clock_;
  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace holdfast::server
