// SPDX-License-Identifier: Apache-2.0
//
// What this daemon remembers of each hash slot: its marker, and whether it has moved since, so that
// it knows whether something of it may have been lost. Pure but for the clock that it is given.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "src/base/clock.h"
#include "src/store/redis/protocol/hash_slot.h"

namespace holdfast::redis {

// How a slot has moved since this daemon last opened it.
struct SlotMove {
  // When it last changed its node or was migrating. Unset: it has stayed where it was.
  std::optional<BootTime> at = std::nullopt;
  // A hash of the id of the node to which it was migrating, unless it has arrived there.
  std::optional<size_t> bound_for = std::nullopt;
};

// The rule for slots that move. Returns the last moment at which a lock may have been granted or
// renewed that the slot's data now lacks, or nullopt if the move cannot have lost one.
// `cluster_lost_at`: when any node last lost data, was down, or got slots without their data.
std::optional<BootTime> LostInMove(const SlotMove& move, BootTime cluster_lost_at);

class SlotHistory {
 public:
  explicit SlotHistory(const Clock& clock) : clock_(clock), uses_(kHashSlots) {}

  SlotMove& move(int slot) { return uses_[static_cast<size_t>(slot)].move; }
  const SlotMove& move(int slot) const { return uses_[static_cast<size_t>(slot)].move; }

  // The slot is open, with this marker. Answers whether holds have to be put back that this daemon
  // knows: the data may lack them, and nobody has been told so since it last answered.
  bool Opened(int slot, const std::string& marker, bool in_grace);
  // The same for all slots of a server.
  void NoteForgotten() { ++forgettings_; }

  // A call about the slot was carried out: it was in use, and its marker there.
  void NoteAnswer(int slot);
  // Since the last of these; nullopt: there was none.
  std::optional<absl::Duration> SeenFor(int slot) const;

  // A server reports the greatest --max-lease among the daemons. A smaller value replaces a greater
  // one only after the greater one's leases have ended: the server may have lost its record.
  void NoteMaxLease(absl::Duration reported);
  absl::Duration max_lease() const { return max_lease_; }

 private:
  struct Use {
    uint32_t answered_in = 0;
    BootTime answered_at;
    std::optional<size_t> marker;  // a hash of it; unset: never opened
    SlotMove move;
  };

  const Clock& clock_;
  absl::Duration max_lease_;
  BootTime max_lease_seen_;
  std::vector<Use> uses_;     // by slot
  uint32_t forgettings_ = 0;  // how often holds had to be put back
};

}  // namespace holdfast::redis
