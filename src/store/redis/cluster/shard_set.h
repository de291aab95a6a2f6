// SPDX-License-Identifier: Apache-2.0
//
// Keeps one ShardRegistry for each primary of a cluster. A shard is known by its anchor slot, which
// all daemons derive from the slot map, so a registry outlives a failover.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "src/store/redis/cluster/node_set.h"
#include "src/store/redis/cluster/shard_registry.h"

namespace holdfast::redis {

// A shard's anchor is its slot of the lowest rank. Ranks are scattered, so that moving a range of n
// slots changes the anchor about log n times. They are part of the stored format.
constexpr int AnchorRank(int slot) { return (slot * 10125) % kHashSlots; }

class ShardSet {
 public:
  // `url` is the cluster's. The references and `owner` outlive the set.
  ShardSet(const RedisStoreOptions& options, const RedisUrl& url, const NodeSet& nodes,
           uv_loop_t* loop, ShardRegistry::Owner* owner)
      : options_(options), url_(url), nodes_(nodes), loop_(loop), owner_(owner) {}

  // `primaries` is the result of NodeSet::Apply. Call it before NodeSet::DropUnused.
  void Apply(const std::vector<ClusterNode*>& primaries);
  // Points each registry at its primary, or away from one that is down.
  void Connect();
  // Whether each shard whose primary is up has tried to register.
  bool AllTried() const;
  void Stop();

  // The complete_at() of the slot's shard, if `node` is its primary and the proof holds there.
  std::optional<BootTime> CompleteAt(int slot, const ClusterNode& node) const;
  // The same for the shard's own slots.
  std::optional<BootTime> CompleteAt(const ShardRegistry& shard) const;
  // Null while the shard has no usable primary.
  ClusterNode* PrimaryOf(const ShardRegistry& shard) const;

  template <typename Function>
  void ForEach(Function function) {
    for (auto& [anchor, shard] : shards_) function(*shard.registry);
  }

 private:
  struct Shard {
    std::unique_ptr<ShardRegistry> registry;
    ClusterNode* primary = nullptr;  // according to the last map
  };

  Shard& ShardAt(int anchor);
  void Remove(int anchor);
  bool RoutesAllSlots(const ClusterNode& node) const;

  const RedisStoreOptions& options_;
  const RedisUrl& url_;
  const NodeSet& nodes_;
  uv_loop_t* const loop_;
  ShardRegistry::Owner* const owner_;
  uint64_t last_repeat_id_ = kFirstRepeatId;
  std::map<int, Shard> shards_;          // by anchor
  std::vector<ClusterNode*> primaries_;  // by slot, according to the last map
  std::optional<BootTime> mapped_at_;
};

}  // namespace holdfast::redis
