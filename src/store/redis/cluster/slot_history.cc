// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/slot_history.h"

#include "absl/hash/hash.h"

namespace holdfast::redis {

uint32_t SlotHistory::NewServer() {
  servers_.emplace_back();
  return static_cast<uint32_t>(servers_.size() - 1);
}

void SlotHistory::NoteUp(uint32_t server, uint32_t lives) {
  servers_[server].up = true;
  servers_[server].lives = lives;
}

void SlotHistory::NoteDown(uint32_t server) {
  if (servers_[server].up) servers_[server].left_at = clock_.Now();
  servers_[server].up = false;
}

std::optional<absl::Duration> SlotHistory::LostFor(int slot) const {
  const Use& use = uses_[static_cast<size_t>(slot)];
  const Server& server = servers_[use.server];
  if (use.server == 0 || (server.up && server.lives == use.lives)) return std::nullopt;
  return clock_.Now() - server.left_at;
}

void SlotHistory::NoteAnswer(int slot) {
  Use& use = uses_[static_cast<size_t>(slot)];
  use.answered_in = forgettings_;
  use.answered_at = clock_.Now();
}

std::optional<absl::Duration> SlotHistory::SeenFor(int slot) const {
  const Use& use = uses_[static_cast<size_t>(slot)];
  if (use.answered_at == BootTime()) return std::nullopt;
  return clock_.Now() - use.answered_at;
}

bool SlotHistory::Opened(int slot, uint32_t server, const std::string& marker, bool in_grace) {
  Use& use = uses_[static_cast<size_t>(slot)];
  const size_t hash = absl::HashOf(marker);
  const bool lost = in_grace && use.server != 0 && use.marker != hash;
  const bool is_news = lost && use.answered_in == forgettings_;
  if (is_news) ++forgettings_;
  use.server = server;
  use.lives = servers_[server].lives;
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
