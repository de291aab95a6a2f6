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
    have_it_.clear();
  }
  if (counts_) return;
  blind_until_ = sent + entry.blind;
  missing_ = entry.replicas;
  std::erase_if(missing_, [&](const std::string& replica) {
    return std::find(have_it_.begin(), have_it_.end(), replica) != have_it_.end();
  });
  Settle(sent);
}

void Standing::OnReplicas(const ServerInfo& server, BootTime now) {
  if (offset_ == 0) offset_ = server.offset;
  for (const ServerInfo::Replica& replica : server.replicas) {
    if (replica.offset < offset_) continue;
    have_it_.push_back(replica.address);
    std::erase(missing_, replica.address);
  }
  Settle(now);
}

void Standing::OnLeft() {
  if (counts_) return;
  offset_ = 0;
  have_it_.clear();
}

void Standing::Settle(BootTime now) {
  const bool all_have_it = missing_.empty() && (known_ || now >= blind_until_);
  if (!all_have_it && now < since_ + span_ + 2 * kClockSkew) return;
  known_ = true;
  if (!IsAnnouncing(now)) counts_ = has_counted_ = true;
}

absl::Duration Standing::Remaining(BootTime now) const {
  if (Counts(now)) return absl::ZeroDuration();
  const BootTime aged = since_ + span_ + 2 * kClockSkew;
  const BootTime then = missing_.empty() ? std::min(aged, blind_until_) : aged;
  return std::max(std::max(then, announced_) - now, absl::Milliseconds(1));
}

}  // namespace holdfast::redis
