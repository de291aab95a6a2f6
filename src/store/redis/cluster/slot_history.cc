// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/slot_history.h"

#include <algorithm>

#include "absl/hash/hash.h"

namespace holdfast::redis {

std::optional<BootTime> LostInMove(const SlotMove& move, BootTime cluster_lost_at) {
  // Keys may have stayed behind on the node that was to get them.
  if (!move.at.has_value() || move.bound_for.has_value()) return move.at;
  return std::min(*move.at, cluster_lost_at);
}

void SlotHistory::NoteAnswer(int slot) {
  Use& use = uses_[static_cast<size_t>(slot)];
  use.answered_in = forgettings_;
  use.answered_at = clock_.Now();
}

void SlotHistory::NoteHoldWithoutMarker(int slot) {
  Use& use = uses_[static_cast<size_t>(slot)];
  use.answered_in = forgettings_;
  use.marker = use.marker.value_or(0);
}

std::optional<absl::Duration> SlotHistory::SeenFor(int slot) const {
  const Use& use = uses_[static_cast<size_t>(slot)];
  if (use.answered_at == BootTime()) return std::nullopt;
  return clock_.Now() - use.answered_at;
}

bool SlotHistory::Opened(int slot, const std::string& marker, bool in_grace) {
  Use& use = uses_[static_cast<size_t>(slot)];
  const size_t hash = absl::HashOf(marker);
  const bool lost = in_grace && use.marker.has_value() && use.marker != hash;
  const bool is_news = lost && use.answered_in == forgettings_;
  if (is_news) ++forgettings_;
  use.marker = hash;
  return is_news;
}

void SlotHistory::NoteMaxLease(absl::Duration reported) {
  const BootTime now = clock_.Now();
  if (reported < max_lease_ && now < max_lease_seen_ + 2 * max_lease_) return;
  max_lease_ = reported;
  max_lease_seen_ = now;
}

}  // namespace holdfast::redis
