// SPDX-License-Identifier: Apache-2.0
//
// A draining daemon leaves its sessions' locks to the next daemon. If the client never gets there,
// no daemon sees the loss. So daemons log in the store's directory which sessions they left with
// locks, and which they resumed. Used on the loop's thread only.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "server/loop/engine_loop.h"
#include "src/base/clock.h"
#include "src/engine/telemetry/history.h"
#include "src/store/directory.h"
#include "src/store/uv_timer.h"

namespace holdfast::server {

class HandoverLog {
 public:
  // The pointers outlive it. Destroy it only after the store has stopped.
  HandoverLog(uv_loop_t* loop, Directory* directory, const engine::EventRing* routine,
              std::string daemon_id);

  // Sees each command before the engine does.
  void OnCommand(const engine::Command& command) {
    if (const auto* const open = std::get_if<engine::OpenSession>(&command)) {
      if (open->resume) resuming_.insert(open->head.reply_to.channel);
    } else if (const auto* const closed = std::get_if<engine::ChannelClosed>(&command)) {
      resuming_.erase(closed->channel);
    }
  }
  // Called in each turn with the engine's events. Returns whether the store needs a Flush().
  bool Poll(const std::vector<engine::Event>& events, bool draining);

  // The sessions that a daemon has left and no other has resumed since, among the latest 100 or so.
  void Read(EngineLoop::OnHandovers done);

 private:
  void Add(std::string line);
  bool Send();

  Directory& directory_;
  const engine::EventRing& routine_;
  const std::string daemon_id_;
  MachineWallClock wall_clock_;
  UvTimer retry_;
  absl::flat_hash_set<uint64_t> resuming_;  // channels
  uint64_t next_ = 0;                       // the first routine event that was not looked at
  absl::flat_hash_set<SharedText> left_;    // sessions of this daemon's drain
  std::string unsent_;
  bool writing_ = false;
};

}  // namespace holdfast::server
