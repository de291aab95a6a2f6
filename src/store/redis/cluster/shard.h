// SPDX-License-Identifier: Apache-2.0
//
// Lets a cluster's grace periods end early. A shard is one primary with its replicas. Each shard
// runs the failover protocol of a standalone primary (failover/recovery.h), with its own marker,
// which shows lost data, and its own registry of the daemons that must reclaim. Both are stored in
// the shard's anchor, a slot that all daemons derive from the slot map (topology.h).
//
// That marker guards no lock. It serves as a proof: a check (check_shard.lua) that finds the
// shard's grace period over shows that the primary is complete, which means that it has every lock
// that may still be in use. The shard's slots then drop the grace periods that began before.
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
  Shard(const Recovery::Settings& settings, uint64_t* last_repeat_id)
      : recovery(settings, last_repeat_id),
        max_lease_(settings.max_lease),
        trusted_(settings.no_grace) {}

  Recovery recovery;
  NodeState* primary = nullptr;  // according to the last slot map
  bool was_tried = false;        // the first attempt to register is over
  uint64_t loss = 0;             // which kForgot event reported its last data loss, from 1; 0: none

  // Call it with each slot map. `digest` identifies the shard's slots. `previous_map` is when the
  // map before arrived, if there was one. Returns whether the slots have changed.
  bool SetSlots(std::string digest, std::optional<BootTime> previous_map, BootTime now);
  // Whether all of the shard's requests go to `primary`, on a live connection. The registry never
  // uses a server before the requests do.
  void SetRouted(bool routed);
  bool routed() const { return routed_; }
  // The server says that the anchor is elsewhere or being moved.
  void OnAnchorMoving(BootTime now) { anchor_moves_until_ = now + PauseAfter(max_lease_); }
  bool AnchorMoves(BootTime now) const { return now < anchor_moves_until_; }

  // Whether this daemon may write its registry entry. With a stale slot map it must not, because
  // the anchor may no longer be the one that other daemons use.
  bool MayWriteEntry(BootTime now) const {
    return now - mapped_at_ <= std::max(max_lease_, PauseAfter(max_lease_));
  }
  // Whether grants must wait until the replicas have this daemon's registry entry. They need not
  // while the registry proves nothing: after slots have moved, and while the anchor itself moves.
  bool GrantsNeedEntry(BootTime now) const { return now >= resharded_until_ && !AnchorMoves(now); }

  // The last moment at which the primary was known to be complete, for the slots of the last map.
  std::optional<BootTime> complete_at() const { return complete_at_; }
  void DropProof() { complete_at_.reset(); }
  // A slot may have lost data that the shard's marker does not show. The next check tells the
  // server, which then gives no daemon a proof for a while.
  void Distrust(BootTime now);
  // Whether the next check says that an operator has vouched that no lost lock is in use.
  void set_trusted(bool trusted) { trusted_ = trusted; }
  // As in Recovery.
  void ClearNoGrace() {
    recovery.ClearNoGrace();
    trusted_ = false;
  }

  // The arguments of check_shard.lua.
  struct Check {
    std::string digest;
    bool trusted;
    bool in_order;  // it has new facts for the server, so no later call may overtake it
  };
  // Returns nullopt until the shard's Recovery has read the marker on this connection.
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
