// SPDX-License-Identifier: Apache-2.0
//
// What this daemon remembers of each hash slot: its marker, and whether it has moved since it was
// opened. From that it knows whether the slot may have lost data. It is part of ClusterRecovery's
// state, and does no I/O.
//
// A marker is a value stored beside the locks, which changes when they may have been lost. To open
// a slot is to check and read its marker (scripts/failover/open_slot.lua).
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

  // The slot was opened with this marker. Returns whether the engine has to reclaim its holds: the
  // data may lack them, and no loss was reported since the slot's last response.
  bool Opened(int slot, const std::string& marker, bool in_grace);
  // A data loss of all slots of a server was reported to the engine.
  void NoteForgotten() { ++forgettings_; }

  // A call found the slot's marker as it expected.
  void NoteAnswer(int slot);
  // A hold was renewed or taken over during a migration, when the marker cannot be read. From now
  // on Opened() reports a loss, even if the slot was never opened before.
  void NoteHoldWithoutMarker(int slot);
  // The time since the last NoteAnswer(); nullopt if there was none.
  std::optional<absl::Duration> SeenFor(int slot) const;

  // A server reports the greatest --max-lease among the daemons. A smaller value replaces a greater
  // one only after the greater one's leases have ended: the server may have lost its record.
  void NoteMaxLease(absl::Duration reported);
  absl::Duration max_lease() const { return max_lease_; }

 private:
  struct Use {
    uint32_t answered_in = 0;  // `forgettings_` at the slot's last response
    BootTime answered_at;
    std::optional<size_t> marker;  // a hash of it; 0: not known; unset: the slot was never used
    SlotMove move;
  };

  const Clock& clock_;
  absl::Duration max_lease_;
  BootTime max_lease_seen_;
  std::vector<Use> uses_;     // by slot
  uint32_t forgettings_ = 0;  // how many data losses were reported to the engine
};

}  // namespace holdfast::redis
