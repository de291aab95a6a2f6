// SPDX-License-Identifier: Apache-2.0
//
// The primaries and shards of a cluster, and which primary gets the requests for each hash slot. A
// slot's route changes only after the previous primary has responded to everything, which keeps the
// requests for a key in order. It does no I/O.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "src/store/redis/cluster/node_state.h"
#include "src/store/redis/cluster/shard.h"

namespace holdfast::redis {

// A shard (shard.h) keeps its failover state in its anchor, which is its slot of the lowest rank.
// Ranks are scattered, so that moving a range of n slots changes the anchor about log n times. They
// are part of the stored format.
constexpr int AnchorRank(int slot) { return (slot * 10125) % kHashSlots; }

class ClusterTopology {
 public:
  struct Route {
    NodeState* now = nullptr;   // null: no node has the slot
    NodeState* next = nullptr;  // takes over once `now` has responded to everything
    BootTime redirected_at;     // when the slot's own server named `next`, until a map agrees
    BootTime sought_since;  // since when requests have been waiting for some node to have the slot
  };

  static std::string KeyOf(const NodePlace& place);

  // ClusterStore creates both, as the bases of its ClusterNodes and ShardRegistries.
  std::map<std::string, std::shared_ptr<NodeState>> nodes;  // by KeyOf()
  // By anchor, which all daemons derive from the slot map. So a shard outlives a failover.
  std::map<int, std::shared_ptr<Shard>> shards;

  // Updates each node's slots, and returns each slot's primary; null if it has none. All primaries
  // of the map are in `nodes`.
  std::vector<NodeState*> AssignSlots(const SlotMap& map);
  // A map names the slot's primary. Returns whether its route has to change.
  bool Retarget(int slot, NodeState* primary, BootTime now);
  // A server says that the slot is at `address`.
  void Redirect(int slot, const RedisAddress& address, BootTime now);
  // Removes and returns the nodes that are down and that no slot needs.
  std::vector<std::shared_ptr<NodeState>> DropUnused();

  Route& route(int slot) { return routes_[static_cast<size_t>(slot)]; }
  const Route& route(int slot) const { return routes_[static_cast<size_t>(slot)]; }
  std::vector<int> SlotsRoutedTo(const NodeState& node) const;
  // The lowest of those; kNoSlot if there is none.
  int FirstSlotOf(const NodeState& node) const;
  // The node with this id. If the id is known at several addresses, it is the one that has slots.
  // Null if there is none.
  NodeState* WithId(const std::string& id) const;
  // A time at which only known nodes had slots, or were targets of migrations.
  BootTime CompleteAt() const;

 private:
  std::vector<Route> routes_ = std::vector<Route>(kHashSlots);
  BootTime map_asked_at_;
};

}  // namespace holdfast::redis
