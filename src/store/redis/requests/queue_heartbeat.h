// SPDX-License-Identifier: Apache-2.0
//
// Sends heartbeats to Redis while this daemon has entries in the shared wait queues. A queue entry
// is skipped if its daemon's heartbeats have stopped, so that a released key is not reserved for a
// dead daemon.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "src/store/beat_timer.h"
#include "src/store/redis/requests/batcher.h"

namespace holdfast::redis {

class QueueHeartbeat {
 public:
  // `batcher` outlives it. `flush` has the connection write what the timer has sent.
  QueueHeartbeat(std::function<void()> flush, Batcher* batcher, uv_loop_t* loop, const Clock& clock)
      : flush_(std::move(flush)),
        batcher_(*batcher),
        clock_(clock),
        timer_(loop, [this] { OnTimer(); }) {}

  // The name of this daemon in wait queues. The first one that is not empty stays.
  void NoteDaemon(absl::string_view daemon) {
    if (daemon_.empty()) daemon_ = std::string(daemon);
  }
  const std::string& daemon() const { return daemon_; }

  // A waiter has entered a queue in this hash slot, or kNoSlot outside a cluster. The slot's
  // heartbeats stop 15 s after the last such call.
  void NoteWaiter(int slot);
  void Forget(int slot) { needed_until_.erase(slot); }
  // Sends one heartbeat without waiting for the timer.
  void Beat(int slot);

  // Nothing is sent while the server is down.
  void set_up(bool up) { up_ = up; }
  void Stop() { timer_.Stop(); }

 private:
  void OnTimer();

  const std::function<void()> flush_;
  Batcher& batcher_;
  const Clock& clock_;
  BeatTimer timer_;
  std::string daemon_;
  bool up_ = false;
  absl::flat_hash_map<int, BootTime> needed_until_;  // by slot
};

}  // namespace holdfast::redis
