// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/slot_moves.h"

#include <algorithm>
#include <utility>

#include "absl/hash/hash.h"

namespace holdfast::redis {
namespace {

// After a longer gap between two slot maps, this daemon cannot tell whether a node that is down
// gave its slots away first.
constexpr absl::Duration kMaxMapGap = absl::Seconds(3);
// Renewals of a moved slot wait too, so the wait for a slot map is short.
constexpr absl::Duration kMaxWaitForMap = absl::Seconds(1);

bool IsOutOfService(const ClusterNode& node) { return node.was_tried() && !node.up(); }

bool HasMigration(const MigrationWatch::View& view, const Migration& migration) {
  return std::ranges::count(view.migrations, migration) > 0;
}

}  // namespace

SlotMoves::SlotMoves(const RedisStoreOptions& options, NodeSet* nodes, SlotHistory* history)
    : options_(options),
      clock_(*options.clock),
      nodes_(*nodes),
      history_(*history),
      record_(options.prefix, *nodes, clock_) {}

BootTime SlotMoves::LostAt() const {
  BootTime lost_at = lost_at_;
  for (const auto& [key, node] : nodes_.all()) {
    if (node->slots == 0 || (node->is_fresh() && !IsOutOfService(*node))) continue;
    lost_at = std::max(lost_at, node->up() ? node->store().past().whole_since() : clock_.Now());
  }
  return lost_at;
}

void SlotMoves::BeforeMap() {
  if (mapped_at_.has_value() && clock_.Now() - *mapped_at_ > kMaxMapGap) lost_at_ = LostAt();
}

// A node that went down after it gave its last slot away has lost nothing. So being down counts
// for later only once a map still shows the node with slots.
void SlotMoves::AfterMap() {
  mapped_at_ = clock_.Now();
  awaits_map_until_.reset();
  if (!has_read_record_) return;
  lost_at_ = LostAt();
  record_.Write(CurrentLayout(), std::max(options_.max_lease, history_.max_lease()));
}

void SlotMoves::OnSlotMoved(int slot, ClusterNode* from, ClusterNode& to) {
  if (!mapped_at_.has_value()) return;
  if (from != nullptr) from->gave_slot_at = clock_.Now();
  to.moved_at = clock_.Now();
  SlotMove& move = history_.move(slot);
  move.at = to.moved_at;
  if (move.bound_for == absl::HashOf(to.place.id)) move.bound_for.reset();
}

void SlotMoves::OnNodeDown(const ClusterNode& node) {
  if (node.slots > 0 && !awaits_map_until_.has_value()) {
    awaits_map_until_ = clock_.Now() + kMaxWaitForMap;
  }
}

bool SlotMoves::PollSources() {
  bool known = awaits_map_until_ <= clock_.Now();
  for (ClusterNode* const node : nodes_.AllUp()) {
    if (node->store().migrations().view().asked_at >= node->gave_slot_at) continue;
    node->store().migrations().Poll();
    known = false;
  }
  return known;
}

void SlotMoves::OnNodeUp(ClusterNode& node) {
  const NodePast& past = node.store().past();
  if (!node.is_fresh()) lost_at_ = std::max(lost_at_, past.whole_since());
  // Its slots' markers cannot show a restart or a failover.
  if (past.hides_an_id()) MarkSlotsOf(node, clock_.Now());
  for (ClusterNode* const other : nodes_.AllUp()) {
    if (other != &node) other->store().migrations().Poll();
  }
}

void SlotMoves::OnMigrations(ClusterNode& node, const MigrationWatch::View& before) {
  const MigrationWatch::View& view = node.store().migrations().view();
  // The nodes that were there at the start got their slots with ADDSLOTS too.
  const bool comparable = before.asked_at != BootTime() || node.joined;
  if (comparable && view.addslots_calls > before.addslots_calls) lost_at_ = clock_.Now();
  if (before.asked_at != BootTime() && view.flush_calls > before.flush_calls) {
    lost_at_ = clock_.Now();
  }
  for (const Migration& migration : before.migrations) {
    if (!HasMigration(view, migration)) NoteMigration(migration, /*changed=*/true);
  }
  for (const Migration& migration : view.migrations) {
    NoteMigration(migration, !HasMigration(before, migration));
    if (!migration.leaves) continue;
    // The target may have no slot yet, and be missing from the map.
    if (!migration.target.id.empty() && IsOutOfService(nodes_.Add(migration.target))) {
      lost_at_ = clock_.Now();
    }
    SlotMove& move = history_.move(migration.slot);
    if (nodes_.route(migration.slot).now == &node && !move.bound_for.has_value()) {
      move.bound_for = absl::HashOf(migration.target.id);
    }
  }
}

void SlotMoves::NoteMigration(const Migration& migration, bool changed) {
  history_.move(migration.slot).at = clock_.Now();
  ClusterNode* const owner = nodes_.route(migration.slot).now;
  if (owner == nullptr) return;
  owner->moved_at = clock_.Now();
  if (ShardRegistry* const shard = owner->store().registry()) shard->Distrust();
  if (changed && migration.leaves && owner->up()) owner->store().Reopen(migration.slot);
}

void SlotMoves::OnSlotOpened(int slot, BootTime sent) {
  if (history_.move(slot).at < sent) history_.move(slot) = {};
}

bool SlotMoves::KnowsMigrationsOf(const ClusterNode& node) const {
  return std::ranges::all_of(nodes_.all(), [&](const auto& entry) {
    const ClusterNode& other = *entry.second;
    return &other == &node || other.slots == 0 ||
           other.store().migrations().view().asked_at >= node.store().past().whole_since();
  });
}

void SlotMoves::MarkSlotsOf(ClusterNode& node, BootTime at) {
  node.moved_at = std::max(node.moved_at, at);
  for (int slot = 0; slot < kHashSlots; ++slot) {
    if (nodes_.route(slot).now != &node) continue;
    history_.move(slot).at = std::max(history_.move(slot).at.value_or(at), at);
  }
  node.store().CloseSlots();
}

Layout SlotMoves::CurrentLayout() const {
  Layout layout{.lost_at = LostAt()};
  for (const auto& [key, node] : nodes_.all()) {
    if (node->slots == 0) continue;
    const MigrationWatch::View& view = node->store().migrations().view();
    layout.primaries.push_back({node->place.id, node->slots_digest, view.migrate_calls,
                                view.addslots_calls, node->moved_at});
  }
  return layout;
}

void SlotMoves::ReadRecord(std::function<void()> done) {
  record_.Read([this](const Layout& recorded) { Adopt(recorded); },
               [this, done = std::move(done)] {
                 has_read_record_ = true;
                 AfterMap();
                 done();
               });
}

void SlotMoves::Adopt(const Layout& recorded) {
  const Layout inherited = Inherit(CurrentLayout(), recorded, clock_.Now());
  lost_at_ = inherited.lost_at;
  for (const Layout::Primary& primary : inherited.primaries) {
    ClusterNode* const node = nodes_.WithId(primary.id);
    if (primary.moved_at > node->moved_at) MarkSlotsOf(*node, primary.moved_at);
    // Keys have left the node, maybe while no daemon was there to tell its shard's registry.
    const auto was = std::ranges::find(recorded.primaries, primary.id, &Layout::Primary::id);
    const bool migrated =
        was != recorded.primaries.end() && primary.migrate_calls > was->migrate_calls;
    if (migrated && node->store().registry() != nullptr) node->store().registry()->Distrust();
  }
}

}  // namespace holdfast::redis
