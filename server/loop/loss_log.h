// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <vector>

#include "src/base/clock.h"
#include "src/engine/telemetry/history.h"
#include "src/engine/telemetry/stats.h"
#include "src/store/uv_timer.h"

namespace holdfast::server {

// Logs lost locks. Losses that follow each other closely are collected: a few get a line each, many
// get one line together. Used on the loop's thread only.
class LossLog {
 public:
  // `incidents` outlives it.
  LossLog(uv_loop_t* loop, const engine::EventRing* incidents);
  // Logs what it has collected.
  ~LossLog() { Flush(); }
  LossLog(const LossLog&) = delete;
  LossLog& operator=(const LossLog&) = delete;

  // Called in each turn.
  void Poll(BootTime now) {
    if (incidents_.end() != next_) Collect(now);
  }

 private:
  void Collect(BootTime now);
  void Flush();

  const engine::EventRing& incidents_;
  UvTimer timer_;
  uint64_t next_ = 0;  // the first incident that was not collected
  // Since the last line:
  uint64_t count_ = 0;
  engine::LossCounts by_reason_ = {};
  std::vector<engine::HistoryEvent> first_;
  BootTime earliest_;
  BootTime latest_;
};

}  // namespace holdfast::server
