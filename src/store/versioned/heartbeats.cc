// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/heartbeats.h"

namespace holdfast::versioned {

void Heartbeats::Note(const std::vector<std::pair<std::string, int64_t>>& heartbeats,
                      BootTime now) {
  if (!IsReading(now)) {
    for (auto& [daemon, heartbeat] : heartbeats_) heartbeat.changed = now;
  }
  last_read_ = now;
  for (const auto& [daemon, number] : heartbeats) {
    const auto [it, is_new] = heartbeats_.try_emplace(daemon, Heartbeat{number, now, now});
    it->second.used = now;
    if (it->second.number == number) continue;
    it->second.number = number;
    it->second.changed = now;
  }
  ForgetUnused(now);
}

void Heartbeats::ForgetUnused(BootTime now) {
  absl::erase_if(heartbeats_, [&](const auto& heartbeat) {
    return heartbeat.second.used + limits::kLineExpiry < now;
  });
}

bool Heartbeats::IsAlive(const std::string& daemon, BootTime now) {
  if (daemon == own_) return true;
  const auto [it, is_new] = heartbeats_.try_emplace(daemon, Heartbeat{0, now, now});
  it->second.used = now;
  if (is_new) ForgetUnused(now);
  return is_new || !IsReading(now) || now - it->second.changed < kHeartbeatTimeout;
}

}  // namespace holdfast::versioned
