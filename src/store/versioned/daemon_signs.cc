// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/daemon_signs.h"

namespace holdfast::versioned {

void DaemonSigns::Note(const std::vector<std::pair<std::string, int64_t>>& signs, BootTime now) {
  if (!IsReading(now)) {
    for (auto& [daemon, sign] : signs_) sign.changed = now;
  }
  last_read_ = now;
  for (const auto& [daemon, number] : signs) {
    const auto [it, is_new] = signs_.try_emplace(daemon, Sign{number, now, now});
    it->second.used = now;
    if (it->second.number == number) continue;
    it->second.number = number;
    it->second.changed = now;
  }
  ForgetUnused(now);
}

void DaemonSigns::ForgetUnused(BootTime now) {
  absl::erase_if(signs_,
                 [&](const auto& sign) { return sign.second.used + limits::kLineExpiry < now; });
}

bool DaemonSigns::Lives(const std::string& daemon, BootTime now) {
  if (daemon == own_) return true;
  const auto [it, is_new] = signs_.try_emplace(daemon, Sign{0, now, now});
  it->second.used = now;
  if (is_new) ForgetUnused(now);
  return is_new || !IsReading(now) || now - it->second.changed < kSignSilence;
}

}  // namespace holdfast::versioned
