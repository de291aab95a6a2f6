// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "server/fleet/fleet_context.h"
#include "src/store/beat_timer.h"

namespace holdfast::server {

// Shorter waits are not published.
inline constexpr absl::Duration kShortestPublishedWait = absl::Milliseconds(50);

// Keeps an entry with this daemon's longest waits in the directory while there are any. It is
// written when they change, at most four times a second.
class WaiterPublisher {
 public:
  explicit WaiterPublisher(const FleetContext* context);

  // Called in each turn.
  void Poll(const engine::EngineStatus& status) {
    if (status.waiters > 0 && !timer_.active()) timer_.Start(2 * kShortestPublishedWait);
  }
  // The store may have lost the entry.
  void Republish() { stale_ = true; }

 private:
  void Publish();
  void Refresh();

  const FleetContext& context_;
  UvTimer timer_;
  BeatTimer refresh_timer_;
  std::string value_;   // of the entry; empty: there is none
  size_t digest_ = 0;   // of who waits in it
  bool stale_ = false;  // it is to be written even if nothing has changed
  bool writing_ = false;
};

}  // namespace holdfast::server
