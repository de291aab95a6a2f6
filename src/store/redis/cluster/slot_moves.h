// SPDX-License-Identifier: Apache-2.0
//
// Tracks what LostInMove() needs: which slots have moved or were migrating, and when any node may
// last have lost data. A daemon sees that in the slot maps and in each node's MigrationWatch, and
// takes what happened before its start from the LayoutRecord.
//
// Everything happens on the loop's thread.
#pragma once

#include <functional>
#include <optional>

#include "src/store/redis/cluster/layout_record.h"
#include "src/store/redis/cluster/slot_history.h"
#include "src/store/redis/node/options.h"

namespace holdfast::redis {

class SlotMoves {
 public:
  // Everything outlives it.
  SlotMoves(const RedisStoreOptions& options, NodeSet* nodes, SlotHistory* history);

  // Reads the layout record, once all nodes were tried. `done` may be called from within this call.
  void ReadRecord(std::function<void()> done);

  // Before and after each slot map is applied to the nodes.
  void BeforeMap();
  void AfterMap();
  void OnSlotMoved(int slot, ClusterNode* from, ClusterNode& to);
  void OnNodeUp(ClusterNode& node);
  void OnNodeDown(const ClusterNode& node);
  // After each poll of the node's MigrationWatch.
  void OnMigrations(ClusterNode& node, const MigrationWatch::View& before);
  // The slot was opened by a call that was sent at `sent`, and has any grace period that it needs.
  void OnSlotOpened(int slot, BootTime sent);

  // Polls each node that has given a slot away since its last poll, because it may have been
  // flushed before that. Returns whether there is none, and no slot map is awaited that may show
  // that a node gave its last slot away before it went down.
  bool PollSources();

  // When any node may last have lost data.
  BootTime LostAt() const;
  // Whether every other primary has shown its migrations since `node` last lost data. A promoted
  // replica does not know that its predecessor had moved keys away.
  bool KnowsMigrationsOf(const ClusterNode& node) const;

 private:
  void NoteMigration(const Migration& migration, bool changed);
  void MarkSlotsOf(ClusterNode& node, BootTime at);
  Layout CurrentLayout() const;
  void Adopt(const Layout& recorded);

  const RedisStoreOptions& options_;
  const Clock& clock_;
  NodeSet& nodes_;
  SlotHistory& history_;
  LayoutRecord record_;
  bool has_read_record_ = false;
  std::optional<BootTime> mapped_at_;
  std::optional<BootTime> awaits_map_until_;
  BootTime lost_at_;
};

}  // namespace holdfast::redis
