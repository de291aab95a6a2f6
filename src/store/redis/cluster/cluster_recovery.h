// SPDX-License-Identifier: Apache-2.0
//
// Keeps a key from getting two holders when a server of a Redis Cluster loses data, or a hash slot
// loses it while it moves (docs/internals/store-internals.md, "Cluster").
//
// Each slot has its own grace period and its own marker, a stored value that changes when data may
// have been lost. To open a slot is to run open_slot.lua, which checks the marker and decides the
// grace period. The script needs facts that the slot's data cannot show, and this class supplies
// them in PastOf(). The class
//
//  * tracks which slots have moved, and when any node may last have lost data. It sees that in the
//    slot maps and each node's SlotActivity, and takes earlier events from the layout record;
//  * points each Shard at its primary, and accepts the shard's proof that nothing is missing;
//  * has the engine reclaim its holds after a loss, and reports the longest grace period to it.
//
// It is a pure state machine: each event takes the time and returns effects. ClusterStore applies
// them.
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "src/store/redis/cluster/layout.h"
#include "src/store/redis/cluster/slot_history.h"
#include "src/store/redis/cluster/topology.h"

namespace holdfast::redis {

class ClusterRecovery {
 public:
  // ---- Effects
  struct ToNode {
    enum Action {
      kPollActivity,       // OnActivity() follows
      kReadRecord,         // read the node's record (meet.lua) now, not with the next periodic call
      kRefuseUnconfirmed,  // refuse the grants and renewals that wait for confirmation, with `why`
      kCloseSlots,         // open each slot again before its next use
      kOpenSlots,          // open those of `slots` that are in use, before a request needs them
      kReopenSlots,        // the same, even if they are open
    };
    NodeState* node;
    Action action;
    std::vector<int> slots = {};
    std::string why = {};
  };
  // Connect the shard's registry to `primary`, or disconnect it if that is null.
  struct ConnectShard {
    Shard* shard;
    const NodeState* primary;
  };
  // Send `check` now. Without one, check in a moment.
  struct CheckShard {
    Shard* shard;
    std::optional<Shard::Check> check;
  };
  // An operator has ended the grace period. End that of the shard's registry too.
  struct EndShardGrace {
    Shard* shard;
  };
  // Destroy the shard's registry, which signs this daemon off there.
  struct RemoveShard {
    std::shared_ptr<Shard> shard;  // the last reference
  };
  // Store the layout for daemons that start later (layout.h).
  struct WriteLayout {
    Layout layout;
    absl::Duration max_lease;
  };
  // For OnTimer(). Nullopt stops it.
  struct SetTimer {
    std::optional<absl::Duration> after;
  };
  // A StoreEvent goes to the engine.
  using Effect = std::variant<ToNode, ConnectShard, CheckShard, EndShardGrace, RemoveShard,
                              WriteLayout, SetTimer, StoreEvent>;
  using Effects = std::vector<Effect>;

  // `topology` outlives it. `no_grace`: the operator vouches that no lock is in use; it applies
  // to what the daemon finds in the first seconds after it has reached a primary.
  ClusterRecovery(ClusterTopology* topology, absl::Duration max_lease, bool no_grace)
      : topology_(*topology), max_lease_(max_lease), no_grace_(no_grace) {}

  // ---- Slot maps
  // Before and after a map is applied to the routes. `primaries`: from
  // ClusterTopology::AssignSlots().
  void BeginMap(BootTime now);
  [[nodiscard]] Effects EndMap(std::vector<NodeState*> primaries, BootTime now);
  // Before EndMap(), for a primary that is new in `map`. A restart removes the traces of a
  // promotion from the server, so only the maps can tell.
  bool GotSlotsByMigration(const std::string& id, const SlotMap& map) const;
  // The slot's requests go to `to` from now on. `from` is null if no node had it.
  void OnSlotMoved(int slot, NodeState* from, NodeState& to, BootTime now);
  // For each copy of the layout record, once all nodes were tried, and after the last one.
  [[nodiscard]] Effects OnRecordedLayout(const Layout& recorded, BootTime now);
  [[nodiscard]] Effects OnLayoutRead(BootTime now);
  bool has_map() const { return mapped_at_.has_value(); }

  // ---- Nodes
  [[nodiscard]] Effects OnNodeUp(NodeState& node, BootTime now);
  void OnNodeDown(NodeState& node, BootTime now);
  // The result of a poll. The targets of its migrations are in the topology.
  [[nodiscard]] Effects OnActivity(NodeState& node, SlotActivity activity, BootTime now);
  // A node reports the greatest --max-lease among the daemons.
  void NoteMaxLease(absl::Duration greatest, BootTime now);

  // ---- Opening a slot (open_slot.lua)
  // A node that has given a slot away since its last poll may have been flushed before that, and a
  // node that is down may have given its last slot away first. So a slot that has moved is opened
  // only once polls and the next slot map have settled both questions. PollSources() starts those
  // polls, and KnowsSources() says whether the wait is over.
  [[nodiscard]] Effects PollSources();
  bool KnowsSources(BootTime now) const;
  // What a slot's grace period depends on, besides its own data. Durations are ages.
  struct SlotPast {
    absl::Duration node_intact_for;         // the server has lost no data that the slot had
    absl::Duration cluster_intact_for;      // nor has any other
    std::optional<absl::Duration> lost;     // LostInMove()
    std::optional<BootTime> moved_at;       // SlotMove::at
    std::optional<absl::Duration> seen;     // this daemon last saw its marker somewhere
    std::optional<absl::Duration> vouched;  // an operator or the shard vouched that nothing is lost
    int64_t token = 0;                      // the greatest fencing token that was granted
    absl::Duration max_lease;               // the greatest --max-lease among the daemons
    std::optional<absl::Duration> protected_for;  // as in slot_arg
  };
  SlotPast PastOf(int slot, const NodeState& node, BootTime now);
  struct OpenedSlot {
    int slot = kNoSlot;
    std::string marker;
    absl::Duration grace;
    std::string why;           // for the log
    bool marker_gone = false;  // the slot has lost its keys, although no server has lost data
    BootTime sent;
  };
  // Must be called before any response about the slot is passed to the engine.
  [[nodiscard]] Effects OnSlotOpened(NodeState& node, const OpenedSlot& opened, BootTime now);
  // A call found the slot's marker as it expected.
  void NoteMarkerSeen(int slot, BootTime now) {
    time_.now = now;
    history_.NoteAnswer(slot);
  }
  void NoteHoldWithoutMarker(int slot) { history_.NoteHoldWithoutMarker(slot); }
  // Returns the greatest so far.
  int64_t NoteToken(int64_t token) { return token_ = std::max(token_, token); }

  // ---- Shards
  // After a node or a route has changed: points each shard at its primary, or away from one that is
  // down.
  [[nodiscard]] Effects ConnectShards();
  // The shard's Recovery has found a loss.
  [[nodiscard]] Effects OnShardLostData(Shard& shard, const std::string& why);
  // Shard::complete_at() has advanced.
  [[nodiscard]] Effects OnShardComplete(Shard& shard, BootTime now);
  // The Recovery of the node's shard has refused an acquire, and will for up to `remaining`.
  [[nodiscard]] Effects OnShardRefuses(NodeState& node, absl::Duration remaining,
                                       const std::string& why, BootTime now);
  // It admits acquires again. A grace period of the slots goes on.
  [[nodiscard]] Effects OnShardAdmits(const Shard& shard, BootTime now);

  // ---- Grace periods
  // Call OnStoreUp() after each kUp event, and OnStoreDown() before kDown. While the store is down,
  // only the end of a grace period is reported.
  [[nodiscard]] Effects OnStoreUp(BootTime now);
  void OnStoreDown() { store_up_ = false; }
  // One of the node's slots grants nothing for `remaining`.
  [[nodiscard]] Effects OnGrace(NodeState& node, absl::Duration remaining, const std::string& why,
                                BootTime now);
  [[nodiscard]] Effects OnTimer(BootTime now);
  // Whether `no_grace` still applies to a shard that is opened for the first time.
  bool SkipsGrace(BootTime now) const { return no_grace_ && now <= no_grace_until_; }
  // Ends all grace periods, because an operator has vouched that no lost lock is in use.
  [[nodiscard]] Effects EndGrace(BootTime now);

 private:
  // Gives SlotHistory the time of the current event.
  struct EventTime final : Clock {
    BootTime Now() const override { return now; }
    BootTime now;
  };

  // When any node may last have lost data.
  BootTime LostAt(BootTime now) const;
  void FinishMap(BootTime now);
  void NoteMigration(const Migration& migration, bool changed, BootTime now);
  void MarkSlotsMoved(NodeState& node, BootTime at);
  Layout CurrentLayout(BootTime now) const;

  void AssignShards(BootTime now);
  void RouteShards();
  void SetRouted(Shard& shard, bool routed);
  // See Shard::Distrust().
  void Distrust(Shard* shard, BootTime now);
  // Has the shard checked again soon, so that its proof becomes newer than the latest loss.
  void AdvanceProof(Shard* shard);
  std::optional<BootTime> ProofOf(const Shard& shard) const;
  bool KnowsMigrationsOf(const NodeState& node) const;

  void ExtendGrace(NodeState& node, absl::Duration remaining, const std::string& why, BootTime now);
  void ExtendPause(NodeState& node, absl::Duration remaining, const std::string& why, BootTime now);
  void ReopenSlots(NodeState& node, BootTime now);
  void ReportGrace(const std::string& why, BootTime now);
  void ReportLoss(const std::string& why);
  absl::Duration RemainingGrace(BootTime now) const;
  Effects TakeEffects() { return std::exchange(effects_, {}); }

  ClusterTopology& topology_;
  const absl::Duration max_lease_;
  const bool no_grace_;
  Effects effects_;  // of the current event
  EventTime time_;
  SlotHistory history_{time_};
  std::vector<NodeState*> primaries_;  // by slot, according to the last map
  std::optional<BootTime> mapped_at_;
  std::optional<BootTime> shards_mapped_at_;  // not advanced by OnLayoutRead()
  // A node is down: moved slots wait for a map until then.
  std::optional<BootTime> awaits_map_until_;
  bool has_read_layout_ = false;
  BootTime lost_at_;
  bool store_up_ = false;
  std::optional<BootTime> first_up_at_;
  BootTime no_grace_until_ = BootTime::Infinite();
  std::optional<BootTime> ended_at_;  // when an operator ended the grace periods
  int64_t token_ = 0;
  uint64_t losses_ = 0;  // how many kForgot were emitted
};

}  // namespace holdfast::redis
