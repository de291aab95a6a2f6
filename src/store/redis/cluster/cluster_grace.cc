// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/cluster_grace.h"

#include <utility>

namespace holdfast::redis {
namespace {

constexpr char kServerLostData[] = "a server of the cluster may have lost data";

}  // namespace

ClusterGrace::ClusterGrace(const RedisStoreOptions& options, NodeSet* nodes, ShardSet* shards,
                           uv_loop_t* loop, Emit emit)
    : options_(options),
      clock_(*options.clock),
      nodes_(*nodes),
      shards_(*shards),
      emit_(std::move(emit)),
      history_(clock_),
      moves_(options, nodes, &history_),
      timer_(loop, [this] { Report(kServerLostData); }) {}

void ClusterGrace::OnStoreUp() {
  store_up_ = true;
  if (!first_up_at_.has_value()) first_up_at_ = clock_.Now();
  const absl::Duration remaining = Remaining();
  if (remaining <= absl::ZeroDuration()) return;
  emit_({StoreEvent::Kind::kGrace, {}, remaining, kServerLostData});
}

void ClusterGrace::OnNodeUp(ClusterNode& node) {
  const NodePast& past = node.store().past();
  moves_.OnNodeUp(node);
  const absl::Duration grace = options_.max_lease - past.WholeFor();
  const bool skipped = options_.no_grace && !first_up_at_.has_value();
  if (grace <= absl::ZeroDuration() || skipped || node.is_fresh() || node.slots == 0) return;
  Learn(node, grace, kServerLostData);
  history_.NoteForgotten();
  // The shard's marker may not show the loss either.
  if (past.hides_an_id() && node.store().registry() != nullptr) node.store().registry()->Distrust();
  // Also after an outage of all servers: what was held then has to be reclaimed.
  if (first_up_at_.has_value()) emit_({StoreEvent::Kind::kForgot, {}, {}, node.store().Describe()});
  for (int slot = 0; slot < kHashSlots; ++slot) {
    if (nodes_.route(slot).now == &node) node.store().LookAfter(slot);
  }
}

NodeStore::SlotPast ClusterGrace::PastOf(int slot, const NodeStore& store) const {
  const NodeSet::Route& route = nodes_.route(slot);
  std::optional<BootTime> safe_at = ended_at_;
  if (!safe_at.has_value() && options_.no_grace) safe_at = first_up_at_.value_or(clock_.Now());
  std::optional<BootTime> complete_at;
  if (route.now != nullptr && &route.now->store() == &store &&
      moves_.KnowsMigrationsOf(*route.now)) {
    complete_at = shards_.CompleteAt(slot, *route.now);
  }
  safe_at = std::max(safe_at, complete_at);

  NodeStore::SlotPast past;
  const BootTime lost_at = moves_.LostAt();
  const SlotMove& move = history_.move(slot);
  // One reading of the clock, so that the ages keep the order of the times.
  const BootTime now = clock_.Now();
  if (safe_at.has_value()) past.vouched = now - *safe_at;
  past.whole_for = now - lost_at;
  // All that a fresh node has came from other nodes.
  const bool is_fresh = route.now != nullptr && route.now->is_fresh();
  past.node_whole_for = now - (is_fresh ? BootTime() : store.past().whole_since());
  past.moved_at = move.at;
  if (const std::optional<BootTime> lost = LostInMove(move, lost_at)) past.lost = now - *lost;
  // A complete shard has had the slot for a while, so other shards' losses do not concern it.
  if (complete_at.has_value()) past.whole_for = past.node_whole_for;
  past.seen = history_.SeenFor(slot);
  past.token = token_;
  past.max_lease = history_.max_lease();
  return past;
}

bool ClusterGrace::OnSlotOpened(ClusterNode& node, const NodeStore::OpenedSlot& opened) {
  ShardRegistry* const shard = node.store().registry();
  if (opened.marker_gone && shard != nullptr) shard->Distrust();
  Learn(node, opened.grace, opened.why);
  const bool forgot =
      history_.Opened(opened.slot, opened.marker, opened.grace > absl::ZeroDuration());
  if (forgot) emit_({StoreEvent::Kind::kForgot, {}, {}, opened.why});
  return forgot;
}

void ClusterGrace::Learn(ClusterNode& node, absl::Duration remaining, const std::string& why) {
  if (remaining <= absl::ZeroDuration()) return;
  const bool is_longest = remaining >= Remaining() + kGraceTolerance;
  const BootTime until = clock_.Now() + remaining;
  if (until >= node.grace_until + kGraceTolerance) {
    node.grace_until = until;
    if (ShardRegistry* const shard = node.store().registry()) shard->CheckSoon();
  }
  if (is_longest) Report(why);
}

void ClusterGrace::OnShardComplete(ShardRegistry& shard) {
  ClusterNode* const primary = shards_.PrimaryOf(shard);
  if (primary == nullptr || primary->grace_until <= clock_.Now()) return;
  if (shards_.CompleteAt(shard).has_value() && moves_.KnowsMigrationsOf(*primary))
    return Reopen(*primary);
  // The proof is a moment older than the server's record, or another node has not been polled yet.
  if (primary->store().past().all_daemons_register()) shard.CheckSoon();
}

void ClusterGrace::OnShardAdmits(ShardRegistry& shard) {
  if (ClusterNode* const primary = shards_.PrimaryOf(shard)) Reopen(*primary);
}

void ClusterGrace::Reopen(ClusterNode& node) {
  node.grace_until = BootTime();
  node.store().CloseSlots();
  if (!store_up_) return;
  // Only the end of a grace period wakes the waiters.
  emit_({StoreEvent::Kind::kGrace, {}, {}, "every daemon has reclaimed its locks"});
  timer_.Stop();
  if (Remaining() > absl::ZeroDuration()) Report(kServerLostData);
}

void ClusterGrace::EndGrace() {
  if (!store_up_ || Remaining() <= absl::ZeroDuration()) return;
  ended_at_ = clock_.Now();
  shards_.ForEach([](ShardRegistry& shard) { shard.EndGrace(); });
  for (const auto& [key, node] : nodes_.all()) {
    node->grace_until = BootTime();
    node->store().CloseSlots();
  }
  timer_.Start(absl::ZeroDuration());
}

void ClusterGrace::Report(const std::string& why) {
  const absl::Duration remaining = Remaining();
  if (remaining > absl::ZeroDuration()) timer_.Start(remaining);
  if (store_up_ || remaining == absl::ZeroDuration()) {
    emit_({StoreEvent::Kind::kGrace, {}, remaining, why});
  }
}

absl::Duration ClusterGrace::Remaining() const {
  BootTime until;
  for (const auto& [key, node] : nodes_.all()) {
    if (node->slots > 0 || node->up()) until = std::max(until, node->grace_until);
  }
  return std::max(until - clock_.Now(), absl::ZeroDuration());
}

}  // namespace holdfast::redis
