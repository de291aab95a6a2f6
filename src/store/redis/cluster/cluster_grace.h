// SPDX-License-Identifier: Apache-2.0
//
// Grace periods in a cluster. Each slot has its own, decided by open_slot.lua from what
// this class knows of the servers' past. The engine hears of the longest one.
#pragma once

#include <algorithm>
#include <functional>
#include <optional>
#include <string>

#include "src/store/redis/cluster/shard_set.h"
#include "src/store/redis/cluster/slot_moves.h"

namespace holdfast::redis {

class ClusterGrace {
 public:
  using Emit = std::function<void(StoreEvent)>;

  // Everything outlives it.
  ClusterGrace(const RedisStoreOptions& options, NodeSet* nodes, ShardSet* shards, uv_loop_t* loop,
               Emit emit);

  SlotHistory& history() { return history_; }
  SlotMoves& moves() { return moves_; }
  void NoteToken(int64_t token) { token_ = std::max(token_, token); }

  // After each kUp, and before kDown. No grace period is reported in between.
  void OnStoreUp();
  void OnStoreDown() { store_up_ = false; }
  void OnNodeUp(ClusterNode& node);

  // As in NodeStore::Cluster.
  NodeStore::SlotPast PastOf(int slot, const NodeStore& store) const;
  bool OnSlotOpened(ClusterNode& node, const NodeStore::OpenedSlot& opened);
  void Learn(ClusterNode& node, absl::Duration remaining, const std::string& why);

  // As in ShardRegistry::Owner.
  void OnShardComplete(ShardRegistry& shard);
  void OnShardAdmits(ShardRegistry& shard);

  // As in Store.
  void EndGrace();
  void Stop() { timer_.Stop(); }

 private:
  // Forgets the node's grace period. Its slots are opened again, and report what remains.
  void Reopen(ClusterNode& node);
  void Report(const std::string& why);
  absl::Duration Remaining() const;

  const RedisStoreOptions& options_;
  const Clock& clock_;
  const NodeSet& nodes_;
  ShardSet& shards_;
  const Emit emit_;
  SlotHistory history_;
  SlotMoves moves_;
  UvTimer timer_;
  bool store_up_ = false;
  std::optional<BootTime> first_up_at_;
  std::optional<BootTime> ended_at_;  // by an operator
  int64_t token_ = 0;                 // the greatest that was granted
};

}  // namespace holdfast::redis
