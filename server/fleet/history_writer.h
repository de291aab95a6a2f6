// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "server/fleet/fleet_context.h"
#include "src/engine/telemetry/history.h"
#include "src/store/uv_timer.h"

namespace holdfast::server {

// Copies the engine's losses and force-releases to the history in the directory. Most losses happen
// while the store is away, so what cannot be written waits for it.
class HistoryWriter {
 public:
  explicit HistoryWriter(const FleetContext* context);

  // Called in each turn.
  void Poll() {
    if (incidents_.end() != next_ && !timer_.active()) timer_.Start(absl::ZeroDuration());
  }
  // Writes all that is left, once, and then calls `done`.
  void SignOff(std::function<void()> done);

 private:
  void Collect(uint64_t max_events);
  void Send(size_t max_writes);
  // Appends to what waits for the entry, which keeps to an entry's size.
  void Add(const std::string& name, std::string lines);
  void OnTimer();

  const FleetContext& context_;
  const engine::EventRing& incidents_;
  UvTimer timer_;
  uint64_t next_ = 0;                          // the first incident that was not collected
  std::map<std::string, std::string> unsent_;  // lines, by the name of their entry
  size_t writing_ = 0;
  std::function<void()> on_written_;
};

}  // namespace holdfast::server
