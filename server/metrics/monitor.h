// SPDX-License-Identifier: Apache-2.0
//
// Observes the event loop from outside. Four times a second it asks the loop for a snapshot; the
// delay of the response is the loop's lag. At most one request is outstanding, so a stalled loop
// costs no memory. Thread-safe.
#pragma once

#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "server/loop/engine_loop.h"
#include "server/loop/loop_snapshot.h"
#include "server/metrics/sample.h"
#include "server/process/repeater.h"
#include "src/base/clock.h"

namespace holdfast::server {

struct Observation {
  std::shared_ptr<const LoopSnapshot> loop;  // never null
  engine::Histogram loop_lag;
  absl::Duration stalled_for;  // how long the loop has left the current request unanswered
};

class Monitor {
 public:
  static constexpr absl::Duration kSamplePeriod = absl::Seconds(2);
  static constexpr size_t kMaxSamples = 300;

  // Both outlive it.
  Monitor(EngineLoop* loop, const Clock* clock);

  // Waits briefly for a snapshot taken after the call began. If the loop is stalled, the result has
  // the latest one.
  Observation Observe();
  // For charts; oldest first.
  std::vector<Sample> RecentSamples() const;

 private:
  // Shared with the loop's callback, which may outlive the monitor.
  struct State {
    std::mutex mutex;  // guards the rest
    std::condition_variable answered;
    std::shared_ptr<const LoopSnapshot> latest = std::make_shared<LoopSnapshot>();
    std::optional<BootTime> asked_at;  // of the outstanding request
    engine::Histogram lag;
    std::shared_ptr<const LoopSnapshot> sampled;
    std::deque<Sample> samples;

    void Take(LoopSnapshot snapshot);
  };

  // With the mutex held. `due`: when the request should have been made.
  void Ask(BootTime due);
  void Tick();

  EngineLoop& loop_;
  const Clock& clock_;
  const std::shared_ptr<State> state_ = std::make_shared<State>();
  BootTime last_tick_;  // the repeater's
  Repeater ticks_;
};

}  // namespace holdfast::server
