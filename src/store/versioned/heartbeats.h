// SPDX-License-Identifier: Apache-2.0
//
// Decides which daemons are alive, so that a dead daemon's waiters do not block a wait queue. A
// daemon counts as dead once its heartbeat has not changed for a while by this machine's clock, so
// clocks need not agree. A wrong verdict costs a waiter its position, and never affects a hold.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"
#include "src/base/limits.h"

namespace holdfast::versioned {

// How often heartbeats are written and read, and after how long a daemon counts as dead. Both, plus
// the delay that a daemon is allowed, must fit in limits::kDaemonSilence.
inline constexpr absl::Duration kHeartbeatInterval = absl::Milliseconds(500);
inline constexpr absl::Duration kHeartbeatTimeout = absl::Seconds(2);

class Heartbeats {
 public:
  // This daemon, which always counts as alive.
  void SetOwn(const std::string& daemon) { own_ = daemon; }
  const std::string& own() const { return own_; }

  // Records the result of a read. A daemon that is missing from it has stopped its heartbeats.
  void Note(const std::vector<std::pair<std::string, int64_t>>& heartbeats, BootTime now);

  // An unknown daemon counts as alive at first, and all do while heartbeats are not being read.
  bool IsAlive(const std::string& daemon, BootTime now);
  // Heartbeats that have not been read lately prove nothing.
  bool IsReading(BootTime now) const { return now - last_read_ < 3 * kHeartbeatInterval; }

 private:
  struct Heartbeat {
    int64_t number = 0;
    BootTime changed;
    BootTime used;  // when it was last read or passed to IsAlive()
  };
  void ForgetUnused(BootTime now);

  std::string own_;
  BootTime last_read_;
  absl::flat_hash_map<std::string, Heartbeat> heartbeats_;
};

}  // namespace holdfast::versioned
