// SPDX-License-Identifier: Apache-2.0
//
// Copies the engine's job events to their slots in the directory (job_slots.h). What cannot be
// written waits for the store. The events of a key that is used often are written in batches, so
// the store's load is bounded for each key and for each daemon.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>

#include "server/fleet/fleet_context.h"
#include "server/fleet/job_slots.h"
#include "src/engine/telemetry/history.h"
#include "src/store/uv_timer.h"

namespace holdfast::server {

class JobWriter {
 public:
  explicit JobWriter(const FleetContext* context);

  // Called in each turn.
  void Poll() {
    if (events_.end() != next_ && !timer_.active()) timer_.Start(absl::ZeroDuration());
  }
  bool has_work() const { return events_.end() != next_ || !unsent_.empty() || requests_ > 0; }
  // Writes all that is left, once, and then calls `done`.
  void SignOff(std::function<void()> done);

 private:
  // The lines for each entry of a key's slot.
  struct Lines {
    std::string runs = {};
    std::string refusals = {};
    std::string success = {};
  };

  void OnTimer();
  void Collect(uint64_t max_events);
  // `success` replaces an earlier one only if the lines are `newer`.
  void Add(const KeyName& name, const Lines& lines, bool newer);
  // Whether the key may be written now. If so, that write is counted.
  bool TakeTurn(const KeyName& name, BootTime now);
  void Send(const KeyName& name);
  void Write(const KeyName& name, const JobSlot& slot, const Lines& lines);
  void EndRequest();

  const FleetContext& context_;
  const engine::EventRing& events_;
  UvTimer timer_;
  uint64_t next_ = 0;  // the first event that was not collected
  std::map<KeyName, Lines> unsent_;
  std::deque<KeyName> order_;  // the keys of `unsent_`, oldest first
  // For the keys that were written lately: when they have their whole burst of writes again.
  std::map<KeyName, BootTime> rested_at_;
  size_t requests_ = 0;  // in flight
  bool has_warned_ = false;
  std::function<void()> on_written_;
};

}  // namespace holdfast::server
