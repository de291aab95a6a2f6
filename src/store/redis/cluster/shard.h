// SPDX-License-Identifier: Apache-2.0
//
// Lets a cluster's grace periods end early. Each shard runs the failover protocol of a standalone
// primary (Recovery), with marker and registry in its anchor slot. That marker guards no lock. It
// only proves, from time to time, that the primary has every lock that may still be in use
// (check_shard.lua). Slots then drop the grace periods that began before.
//
// It is part of ClusterRecovery's state. ShardRegistry does its I/O.
#pragma once

#include <algorithm>
#include <optional>
#include <string>

#include "src/store/redis/failover/recovery.h"

namespace holdfast::redis {

struct NodeState;

class Shard {
 public:
  // As for Recovery.
  Shard(absl::Duration max_lease, bool no_grace, uint64_t instance, uint64_t* last_repeat_id)
      : recovery(max_lease, no_grace, instance, last_repeat_id),
        max_lease_(max_lease),
        trusted_(no_grace) {}

  Recovery recovery;
  NodeState* primary = nullptr;  // according to the last slot map
  bool was_tried = false;        // the first attempt to register is over
  uint64_t loss = 0;             // the number of its last kForgot; 0: none

  // With each slot map. `previous_map` is when the one before arrived, if there was one. Returns
  // whether the slots have changed.
  bool SetSlots(std::string digest, std::optional<BootTime> previous_map, BootTime now);
  // Whether all of the shard's requests go to `primary`, on a live connection. The registry never
  // uses a server before the requests do.
  void SetRouted(bool routed);
  bool routed() const { return routed_; }
  // The server says that the anchor is elsewhere or being moved.
  void OnAnchorMoving(BootTime now) { anchor_moves_until_ = now + PauseAfter(max_lease_); }

  // With a stale map the anchor may no longer be the one that other daemons use.
  bool MayWriteEntry(BootTime now) const {
    return now - mapped_at_ <= std::max(max_lease_, PauseAfter(max_lease_));
  }
  // While the registry proves nothing, grants need not wait for it: after slots have moved, and
  // while the anchor itself moves.
  bool GrantsNeedEntry(BootTime now) const {
    return now >= std::max(resharded_until_, anchor_moves_until_);
  }

  // The last moment at which the primary was known to be complete, for the slots of the last map.
  std::optional<BootTime> complete_at() const { return complete_at_; }
  void DropProof() { complete_at_.reset(); }
  // A slot may have lost data unnoticed by the registry. After the next check, nothing is proved
  // for a while, for any daemon.
  void Distrust(BootTime now);
  // Whether the next check carries an operator's word that no lost lock is in use.
  void set_trusted(bool trusted) { trusted_ = trusted; }

  // The arguments of check_shard.lua.
  struct Check {
    std::string digest;
    bool trusted;
    bool in_order;  // it has new facts for the server, so no later call may overtake it
  };
  // Nullopt while the marker is not open.
  std::optional<Check> NextCheck();
  // Returns whether complete_at() has advanced.
  bool OnChecked(const Check& check, bool complete, BootTime sent);

 private:
  const absl::Duration max_lease_;
  bool routed_ = false;
  std::string digest_;
  std::string checked_digest_;  // of the last check
  BootTime mapped_at_;
  BootTime resharded_until_;
  BootTime anchor_moves_until_;
  std::optional<BootTime> complete_at_;
  BootTime distrusted_at_;
  bool trusted_;
  bool distrusted_ = false;  // until the next check
};

}  // namespace holdfast::redis
