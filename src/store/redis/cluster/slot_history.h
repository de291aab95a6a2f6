// SPDX-License-Identifier: Apache-2.0
//
// What this daemon remembers of each hash slot: which server had it when it last used it, so that
// it knows whether something of it may have been lost since. Pure but for the clock that it is
// given.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "src/base/clock.h"
#include "src/store/redis/protocol/hash_slot.h"

namespace holdfast::redis {

class SlotHistory {
 public:
  explicit SlotHistory(const Clock& clock) : clock_(clock), uses_(kHashSlots), servers_(1) {}

  // Servers have numbers. `lives`: how often it has become another or has lost data (NodePast).
  uint32_t NewServer();
  void NoteUp(uint32_t server, uint32_t lives);
  void NoteDown(uint32_t server);

  // Since the server was lost that had the slot; nullopt: it is there as it was, or there was none.
  // Until then it may have granted what the next one does not know.
  std::optional<absl::Duration> LostFor(int slot) const;

  // The slot is open at a server, with this marker. Answers whether holds have to be put back that
  // this daemon knows: the data may lack them, and nobody has been told so since it last answered.
  bool Opened(int slot, uint32_t server, const std::string& marker, bool in_grace);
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
    uint32_t server = 0;  // 0: never
    uint32_t lives = 0;   // of the server then
    uint32_t answered_in = 0;
    BootTime answered_at;
    size_t marker = 0;  // a hash of it
  };
  struct Server {
    bool up = false;
    uint32_t lives = 0;
    BootTime left_at;
  };

  const Clock& clock_;
  absl::Duration max_lease_;
  BootTime max_lease_seen_;
  std::vector<Use> uses_;        // by slot
  std::vector<Server> servers_;  // by number
  uint32_t forgettings_ = 0;     // how often holds had to be put back
};

}  // namespace holdfast::redis
