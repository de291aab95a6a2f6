// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/standing.h"

#include <algorithm>

namespace holdfast::redis {

void Standing::OnWritten(const Entry& entry, BootTime sent) {
  const bool paused = HasPaused(sent) && !entry.up_to_date;
  if (paused) known_ = has_counted_ = false;
  written_ = sent;
  if (entry.max_lease > absl::ZeroDuration()) span_ = entry.max_lease;
  if (entry.new_opening) {
    announced_ = sent + entry.announcing;
    known_lease_ = entry.known_lease;
  }
  if (paused || entry.new_opening) {
    counts_ = false;
    since_ = sent;
    offset_ = 0;
    missing_ = entry.replicas;
    resets_ = entry.resets;
  }
  if (counts_) return;
  blind_until_ = entry.blind > absl::ZeroDuration() ? sent + entry.blind : BootTime();
  // A replica that is listed again after a reset, or for the first time, gets the entry first.
  std::erase_if(missing_, [&](const std::string& replica) {
    return entry.resets > resets_ || std::ranges::count(entry.replicas, replica) == 0;
  });
  Settle(sent);
}

void Standing::OnReplicas(const ServerInfo& server, BootTime now) {
  if (offset_ == 0) offset_ = server.offset;
  for (const ServerInfo::Replica& replica : server.replicas) {
    if (replica.offset >= offset_) std::erase(missing_, replica.address);
  }
  Settle(now);
}

void Standing::OnLeft() {
  if (!counts_) offset_ = 0;
}

void Standing::Settle(BootTime now) {
  if (!AllHaveIt(now) && std::min(now, confirmed_) < since_ + span_ + 2 * kClockSkew) return;
  known_ = true;
  if (!IsAnnouncing(now)) counts_ = has_counted_ = true;
}

absl::Duration Standing::Remaining(BootTime now) const {
  if (Counts(now)) return absl::ZeroDuration();
  const BootTime aged = since_ + span_ + 2 * kClockSkew;
  const BootTime then = missing_.empty() ? std::min(aged, blind_until_) : aged;
  return std::max(std::max(then, announced_) - now,
                  then > confirmed_ ? kConfirmationTime : absl::Milliseconds(1));
}

}  // namespace holdfast::redis
