// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/shard.h"

#include <utility>

namespace holdfast::redis {

bool Shard::SetSlots(std::string digest, std::optional<BootTime> previous_map, BootTime now) {
  mapped_at_ = now;
  if (digest == digest_) return false;
  digest_ = std::move(digest);
  // What is granted until then expires before check_shard.lua trusts the registry again.
  if (previous_map.has_value()) {
    resharded_until_ = *previous_map + max_lease_ + PauseAfter(max_lease_);
    recovery.duty().Distrust(now);
  }
  DropProof();
  return true;
}

void Shard::SetRouted(bool routed) {
  routed_ = routed;
  DropProof();
  anchor_moves_until_ = BootTime();  // a failover also redirects
}

void Shard::Distrust(BootTime now) {
  DropProof();
  distrusted_ = true;
  distrusted_at_ = now;
  recovery.duty().Distrust(now);
}

std::optional<Shard::Check> Shard::NextCheck() {
  if (!recovery.ready()) return std::nullopt;
  const std::string digest = std::exchange(distrusted_, false) ? "" : digest_;
  const bool trusted = std::exchange(trusted_, false);
  const bool changed = std::exchange(checked_digest_, digest) != digest;
  return Check{digest, trusted, changed || digest.empty() || trusted};
}

bool Shard::OnChecked(const Check& check, bool complete, BootTime sent) {
  DropProof();
  if (complete && check.digest == digest_ && sent > distrusted_at_) complete_at_ = sent;
  return complete_at_.has_value();
}

}  // namespace holdfast::redis
