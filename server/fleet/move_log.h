// SPDX-License-Identifier: Apache-2.0
//
// A daemon that loses its store looks dead, and its last heartbeat counts locks that its clients
// then take to other daemons. Those daemons log how many locks came from where, so that reports do
// not count them as lost.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "server/fleet/fleet_context.h"
#include "src/store/uv_timer.h"

namespace holdfast::server {

class MoveLog {
 public:
  explicit MoveLog(const FleetContext* context);

  // Call it before the engine sees the command: the session's entry still names its last daemon.
  void OnResume(const engine::OpenSession& command);
  void OnOpened(uint64_t channel, const engine::SessionOpened& opened);
  void OnChannelClosed(uint64_t channel) {
    if (!resumes_.empty()) resumes_.erase(channel);
  }

 private:
  // Both parts arrive in any order.
  struct Resume {
    std::optional<std::string> from;  // as in Move
    std::optional<size_t> kept_locks;
  };

  void CountIfComplete(uint64_t channel);
  void Send();

  const FleetContext& context_;
  UvTimer timer_;
  absl::flat_hash_map<uint64_t, Resume> resumes_;  // by channel
  std::map<std::string, uint64_t> unsent_;         // locks, by Move::from
  std::string unwritten_;                          // lines
  bool writing_ = false;
};

}  // namespace holdfast::server
