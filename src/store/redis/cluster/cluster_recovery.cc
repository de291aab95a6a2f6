// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/cluster_recovery.h"

#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

// After a longer gap between two slot maps, this daemon cannot tell whether a node that is down
// gave its slots away first.
constexpr absl::Duration kMaxMapGap = absl::Seconds(3);
// Renewals of a moved slot wait too, so the wait for a slot map is short.
constexpr absl::Duration kMaxWaitForMap = absl::Seconds(1);
// Long enough for a restarted cluster, whose nodes refuse all keys for 2 s. What a daemon finds
// later may be the loss of locks that were granted since its start.
constexpr absl::Duration kNoGraceWindow = absl::Seconds(5);

constexpr char kServerLostData[] = "a server of the cluster may have lost data";

bool HasMigration(const SlotActivity& activity, const Migration& migration) {
  return std::ranges::count(activity.migrations, migration) > 0;
}

bool HasGivenSlotSincePoll(const NodeState& node) {
  return node.up && node.activity.asked_at < node.gave_slot_at;
}

}  // namespace

// ---- Slot maps

BootTime ClusterRecovery::LostAt(BootTime now) const {
  BootTime lost_at = lost_at_;
  for (const auto& [key, node] : topology_.nodes) {
    if (node->slots == 0 || (node->is_fresh() && !node->is_out_of_service())) continue;
    lost_at = std::max(lost_at, node->up ? node->history.intact_since() : now);
  }
  return lost_at;
}

void ClusterRecovery::BeginMap(BootTime now) {
  if (has_map() && now - *mapped_at_ > kMaxMapGap) lost_at_ = LostAt(now);
}

// A failover leaves the former primary without slots.
bool ClusterRecovery::GotSlotsByMigration(const std::string& id, const SlotMap& map) const {
  if (!has_map()) return false;
  absl::flat_hash_set<absl::string_view> with_slots;
  for (const SlotMap::Range& range : map.ranges) with_slots.insert(range.primary.id);
  const auto remains = [&](const NodeState* source) {
    return source != nullptr && with_slots.contains(source->place.id);
  };
  return std::ranges::all_of(map.ranges, [&](const SlotMap::Range& range) {
    return range.primary.id != id || std::all_of(primaries_.begin() + range.first,
                                                 primaries_.begin() + range.last + 1, remains);
  });
}

ClusterRecovery::Effects ClusterRecovery::EndMap(std::vector<NodeState*> primaries, BootTime now) {
  primaries_ = std::move(primaries);
  AssignShards(now);
  RouteShards();
  FinishMap(now);
  return TakeEffects();
}

// A node that went down after it gave its last slot away has lost nothing. So being down counts
// for later only once a map still shows the node with slots.
void ClusterRecovery::FinishMap(BootTime now) {
  mapped_at_ = now;
  awaits_map_until_.reset();
  if (!has_read_layout_) return;
  lost_at_ = LostAt(now);
  effects_.emplace_back(
      WriteLayout{CurrentLayout(now), std::max(max_lease_, history_.max_lease())});
}

void ClusterRecovery::OnSlotMoved(int slot, NodeState* from, NodeState& to, BootTime now) {
  if (!has_map()) return;
  if (from != nullptr) from->gave_slot_at = now;
  to.moved_at = now;
  SlotMove& move = history_.move(slot);
  move.at = now;
  if (move.bound_for == absl::HashOf(to.place.id)) move.bound_for.reset();
}

void ClusterRecovery::MarkSlotsMoved(NodeState& node, BootTime at) {
  node.moved_at = std::max(node.moved_at, at);
  for (const int slot : topology_.SlotsRoutedTo(node)) {
    history_.move(slot).at = std::max(history_.move(slot).at.value_or(at), at);
  }
  effects_.emplace_back(ToNode{&node, ToNode::kCloseSlots});
}

Layout ClusterRecovery::CurrentLayout(BootTime now) const {
  Layout layout{.lost_at = LostAt(now)};
  for (const auto& [key, node] : topology_.nodes) {
    if (node->slots == 0) continue;
    layout.primaries.push_back({node->place.id, node->slots_digest, node->activity.migrate_calls,
                                node->activity.addslots_calls, node->moved_at});
  }
  return layout;
}

ClusterRecovery::Effects ClusterRecovery::OnRecordedLayout(const Layout& recorded, BootTime now) {
  const Layout inherited = Inherit(CurrentLayout(now), recorded, now);
  lost_at_ = inherited.lost_at;
  for (const Layout::Primary& primary : inherited.primaries) {
    NodeState& node = *topology_.WithId(primary.id);
    if (primary.moved_at > node.moved_at) MarkSlotsMoved(node, primary.moved_at);
    // Keys have left the node, maybe while no daemon was there to notify its shard's registry.
    const auto was = std::ranges::find(recorded.primaries, primary.id, &Layout::Primary::id);
    if (was != recorded.primaries.end() && primary.migrate_calls > was->migrate_calls) {
      Distrust(node.shard, now);
    }
  }
  return TakeEffects();
}

ClusterRecovery::Effects ClusterRecovery::OnLayoutRead(BootTime now) {
  has_read_layout_ = true;
  FinishMap(now);
  return TakeEffects();
}

// ---- Nodes

ClusterRecovery::Effects ClusterRecovery::OnNodeUp(NodeState& node, BootTime now) {
  node.up = node.was_tried = true;
  no_grace_until_ = std::min(no_grace_until_, now + kNoGraceWindow);
  const NodeHistory& history = node.history;
  if (!node.is_fresh()) lost_at_ = std::max(lost_at_, history.intact_since());
  // Its slots' markers cannot show a restart or a failover.
  if (history.hides_an_id()) MarkSlotsMoved(node, now);
  // Nor can the grace periods that other daemons have stored before its clock stepped.
  if (history.misdates_restart()) MarkSlotsMoved(node, history.intact_since());
  for (const auto& [key, other] : topology_.nodes) {
    if (other.get() == &node || !other->up) continue;
    effects_.emplace_back(ToNode{other.get(), ToNode::kPollActivity});
  }

  const absl::Duration grace = max_lease_ - (now - history.intact_since());
  const bool skipped = SkipsGrace(now) && !first_up_at_.has_value();
  if (grace <= absl::ZeroDuration() || skipped || node.is_fresh() || node.slots == 0) {
    return TakeEffects();
  }
  ExtendGrace(node, grace, kServerLostData, now);
  history_.NoteForgotten();
  // The shard's marker may not show the loss either.
  if (history.hides_an_id()) Distrust(node.shard, now);
  // Also after an outage of all servers: what was held then has to be reclaimed.
  if (first_up_at_.has_value()) ReportLoss(node.description);
  effects_.emplace_back(ToNode{&node, ToNode::kOpenSlots, topology_.SlotsRoutedTo(node)});
  return TakeEffects();
}

void ClusterRecovery::OnNodeDown(NodeState& node, BootTime now) {
  node.up = false;
  node.was_tried = true;
  if (node.slots > 0 && !awaits_map_until_.has_value()) awaits_map_until_ = now + kMaxWaitForMap;
}

ClusterRecovery::Effects ClusterRecovery::OnActivity(NodeState& node, SlotActivity activity,
                                                     BootTime now) {
  const SlotActivity before = std::exchange(node.activity, std::move(activity));
  const SlotActivity& after = node.activity;
  if (node.dropped) return {};
  const bool was_polled = before.asked_at != BootTime();
  // The nodes that were there at the start got their slots with ADDSLOTS too.
  if ((was_polled || node.joined) && after.addslots_calls > before.addslots_calls) lost_at_ = now;
  if (was_polled && after.flush_calls > before.flush_calls) lost_at_ = now;
  // A reset of the statistics may have hidden either.
  if (was_polled && after.was_reset && !before.was_reset) lost_at_ = now;
  lost_at_ = std::max(lost_at_, node.history.reset_at());
  for (const Migration& migration : before.migrations) {
    if (!HasMigration(after, migration)) NoteMigration(migration, /*changed=*/true, now);
  }
  for (const Migration& migration : after.migrations) {
    NoteMigration(migration, !HasMigration(before, migration), now);
    if (!migration.leaves) continue;
    const NodeState* const target = topology_.WithId(migration.target.id);
    if (target != nullptr && target->is_out_of_service()) lost_at_ = now;
    SlotMove& move = history_.move(migration.slot);
    if (topology_.route(migration.slot).now == &node && !move.bound_for.has_value()) {
      move.bound_for = absl::HashOf(migration.target.id);
    }
  }
  return TakeEffects();
}

void ClusterRecovery::NoteMigration(const Migration& migration, bool changed, BootTime now) {
  history_.move(migration.slot).at = now;
  NodeState* const owner = topology_.route(migration.slot).now;
  if (owner == nullptr) return;
  owner->moved_at = now;
  Distrust(owner->shard, now);
  if (changed && migration.leaves && owner->up) {
    effects_.emplace_back(ToNode{owner, ToNode::kReopenSlots, {migration.slot}});
  }
}

void ClusterRecovery::NoteMaxLease(absl::Duration greatest, BootTime now) {
  time_.now = now;
  history_.NoteMaxLease(greatest);
}

// ---- Opening a slot

ClusterRecovery::Effects ClusterRecovery::PollSources() {
  for (const auto& [key, node] : topology_.nodes) {
    if (!HasGivenSlotSincePoll(*node)) continue;
    effects_.emplace_back(ToNode{node.get(), ToNode::kPollActivity});
  }
  return TakeEffects();
}

bool ClusterRecovery::KnowsSources(BootTime now) const {
  return awaits_map_until_ <= now && std::ranges::none_of(topology_.nodes, [](const auto& node) {
           return HasGivenSlotSincePoll(*node.second);
         });
}

ClusterRecovery::SlotPast ClusterRecovery::PastOf(int slot, const NodeState& node, BootTime now) {
  time_.now = now;
  const NodeState* const routed_to = topology_.route(slot).now;
  std::optional<BootTime> safe_at = ended_at_;
  if (!safe_at.has_value() && no_grace_) {
    safe_at = std::min(first_up_at_.value_or(now), no_grace_until_);
  }
  std::optional<BootTime> complete_at;
  if (routed_to == &node && node.shard != nullptr &&
      primaries_[static_cast<size_t>(slot)] == &node && KnowsMigrationsOf(node)) {
    complete_at = ProofOf(*node.shard);
  }
  safe_at = std::max(safe_at, complete_at);

  SlotPast past;
  const BootTime lost_at = LostAt(now);
  const SlotMove& move = history_.move(slot);
  if (safe_at.has_value()) past.vouched = now - *safe_at;
  // All that a fresh node has came from other nodes.
  const bool is_fresh = routed_to != nullptr && routed_to->is_fresh();
  past.node_intact_for = now - (is_fresh ? BootTime() : node.history.intact_since());
  // A complete shard has had the slot for a while, so other shards' losses do not concern it.
  past.cluster_intact_for = complete_at.has_value() ? past.node_intact_for : now - lost_at;
  past.moved_at = move.at;
  if (const std::optional<BootTime> lost = LostInMove(move, lost_at)) past.lost = now - *lost;
  past.seen = history_.SeenFor(slot);
  past.token = token_;
  if (complete_at.has_value()) {
    const BootTime until = node.shard->recovery.duty().leases().protected_until();
    if (until > now) past.protected_for = until - now;
  }
  past.max_lease = history_.max_lease();
  return past;
}

ClusterRecovery::Effects ClusterRecovery::OnSlotOpened(NodeState& node, const OpenedSlot& opened,
                                                       BootTime now) {
  // The slot now has any grace period that its earlier moves need.
  if (history_.move(opened.slot).at < opened.sent) history_.move(opened.slot) = {};
  if (node.dropped) return {};
  if (opened.marker_gone) Distrust(node.shard, now);
  ExtendGrace(node, opened.grace, opened.why, now);
  if (history_.Opened(opened.slot, opened.marker, opened.grace > absl::ZeroDuration())) {
    ReportLoss(opened.why);
    effects_.emplace_back(ToNode{&node, ToNode::kRefuseUnconfirmed, {}, opened.why});
  }
  return TakeEffects();
}

// ---- Shards

void ClusterRecovery::AssignShards(BootTime now) {
  std::vector<int> obsolete;
  for (const auto& [anchor, shard] : topology_.shards) {
    // A shard that is missing from the map stays for its next primary.
    NodeState* const primary = primaries_[static_cast<size_t>(anchor)];
    if (primary != nullptr && primary->anchor != anchor) {
      obsolete.push_back(anchor);
      continue;
    }
    if (std::exchange(shard->primary, primary) != primary) SetRouted(*shard, false);
    if (primary == nullptr) continue;
    primary->shard = shard.get();
    if (shard->SetSlots(absl::StrCat(absl::Hex(primary->slots_digest)), shards_mapped_at_, now)) {
      effects_.emplace_back(CheckShard{shard.get(), std::nullopt});
    }
  }
  for (const int anchor : obsolete) {
    std::shared_ptr<Shard> shard = std::move(topology_.shards.extract(anchor).mapped());
    for (const auto& [key, node] : topology_.nodes) {
      if (node->shard == shard.get()) node->shard = nullptr;
    }
    effects_.emplace_back(RemoveShard{std::move(shard)});
  }
  shards_mapped_at_ = now;
}

ClusterRecovery::Effects ClusterRecovery::ConnectShards() {
  RouteShards();
  return TakeEffects();
}

void ClusterRecovery::RouteShards() {
  const auto gets_all_requests = [this](const NodeState* node) {
    for (int slot = 0; slot < kHashSlots; ++slot) {
      if (primaries_[static_cast<size_t>(slot)] != node) continue;
      if (topology_.route(slot).now != node) return false;
    }
    return true;
  };
  for (const auto& [anchor, shard] : topology_.shards) {
    const bool up = shard->primary != nullptr && shard->primary->up;
    if (!up && shard->routed()) SetRouted(*shard, false);
    if (!up || shard->routed() || !gets_all_requests(shard->primary)) continue;
    // What a former primary has granted must not count after this daemon reports "reclaimed".
    for (const auto& [key, node] : topology_.nodes) {
      if (node.get() == shard->primary || node->shard != shard.get()) continue;
      effects_.emplace_back(
          ToNode{node.get(), ToNode::kRefuseUnconfirmed, {}, "the shard has a new primary"});
    }
    effects_.emplace_back(ToNode{shard->primary, ToNode::kReadRecord});
    SetRouted(*shard, true);
  }
}

void ClusterRecovery::SetRouted(Shard& shard, bool routed) {
  shard.SetRouted(routed);
  effects_.emplace_back(ConnectShard{&shard, routed ? shard.primary : nullptr});
}

void ClusterRecovery::Distrust(Shard* shard, BootTime now) {
  if (shard == nullptr) return;
  shard->Distrust(now);
  if (std::optional<Shard::Check> check = shard->NextCheck()) {
    effects_.emplace_back(CheckShard{shard, std::move(check)});
  }
}

void ClusterRecovery::AdvanceProof(Shard* shard) {
  if (shard == nullptr || !shard->complete_at().has_value()) return;
  effects_.emplace_back(CheckShard{shard, std::nullopt});
}

// The shard's complete_at(), unless its primary has lost data since or some daemon does not
// register.
std::optional<BootTime> ClusterRecovery::ProofOf(const Shard& shard) const {
  if (!shard.routed() || !shard.complete_at().has_value()) return std::nullopt;
  const NodeHistory& history = shard.primary->history;
  const bool holds =
      history.intact_since() <= shard.complete_at() && history.all_daemons_register();
  return holds ? shard.complete_at() : std::nullopt;
}

// Whether every other primary has been polled since `node` last lost data. A promoted replica does
// not know that its predecessor had moved keys away.
bool ClusterRecovery::KnowsMigrationsOf(const NodeState& node) const {
  return std::ranges::all_of(topology_.nodes, [&](const auto& entry) {
    const NodeState& other = *entry.second;
    return &other == &node || other.slots == 0 ||
           other.activity.asked_at >= node.history.intact_since();
  });
}

// Slots notice their own losses. The engine is notified here only so that it reports back.
ClusterRecovery::Effects ClusterRecovery::OnShardLostData(Shard& shard, const std::string& why) {
  ReportLoss(why);
  shard.loss = losses_;
  return TakeEffects();
}

ClusterRecovery::Effects ClusterRecovery::OnShardComplete(Shard& shard, BootTime now) {
  if (!shard.routed() || shard.primary->grace_until <= now) return {};
  // Waiters that were woken now would only be refused again.
  if (shard.primary->slots_grace_until <= now && !shard.recovery.AdmitsAcquires(now)) return {};
  if (ProofOf(shard).has_value() && KnowsMigrationsOf(*shard.primary)) {
    shard.primary->slots_grace_until = BootTime();
    ReopenSlots(*shard.primary, now);
  } else if (shard.primary->history.all_daemons_register()) {
    // The proof is a moment older than the node's record, or another node has not been polled yet.
    AdvanceProof(&shard);
  } else if (shard.primary->history.losses().empty()) {
    // A restarted node is down when the record is first read. The next read is up to 10 s away.
    effects_.emplace_back(ToNode{shard.primary, ToNode::kReadRecord});
    AdvanceProof(&shard);
  }
  return TakeEffects();
}

ClusterRecovery::Effects ClusterRecovery::OnShardRefuses(NodeState& node, absl::Duration remaining,
                                                         const std::string& why, BootTime now) {
  if (!node.dropped) ExtendPause(node, remaining, why, now);
  return TakeEffects();
}

ClusterRecovery::Effects ClusterRecovery::OnShardAdmits(const Shard& shard, BootTime now) {
  if (!shard.routed()) return {};
  ReopenSlots(*shard.primary, now);
  if (shard.primary->grace_until > now) AdvanceProof(shard.primary->shard);
  return TakeEffects();
}

// ---- Grace periods

ClusterRecovery::Effects ClusterRecovery::OnStoreUp(BootTime now) {
  store_up_ = true;
  if (!first_up_at_.has_value()) first_up_at_ = now;
  const absl::Duration remaining = RemainingGrace(now);
  if (remaining <= absl::ZeroDuration()) return {};
  return {StoreEvent{StoreEvent::Kind::kGrace, {}, remaining, kServerLostData}};
}

ClusterRecovery::Effects ClusterRecovery::OnGrace(NodeState& node, absl::Duration remaining,
                                                  const std::string& why, BootTime now) {
  if (!node.dropped) ExtendGrace(node, remaining, why, now);
  return TakeEffects();
}

void ClusterRecovery::ExtendGrace(NodeState& node, absl::Duration remaining, const std::string& why,
                                  BootTime now) {
  node.slots_grace_until = std::max(node.slots_grace_until, now + remaining);
  ExtendPause(node, remaining, why, now);
}

void ClusterRecovery::ExtendPause(NodeState& node, absl::Duration remaining, const std::string& why,
                                  BootTime now) {
  if (remaining <= absl::ZeroDuration()) return;
  const bool is_longest = remaining >= RemainingGrace(now) + kGraceTolerance;
  if (now + remaining >= node.grace_until + kGraceTolerance) {
    node.grace_until = now + remaining;
    AdvanceProof(node.shard);
  }
  if (is_longest) ReportGrace(why, now);
}

// Ends the wait for the node's shard. Its slots are opened again, and report what remains.
void ClusterRecovery::ReopenSlots(NodeState& node, BootTime now) {
  node.grace_until = node.slots_grace_until;
  effects_.emplace_back(ToNode{&node, ToNode::kCloseSlots});
  if (!store_up_) return;
  // Only the end of a grace period wakes the waiters.
  effects_.emplace_back(
      StoreEvent{StoreEvent::Kind::kGrace, {}, {}, "every daemon has reclaimed its locks"});
  effects_.emplace_back(SetTimer{std::nullopt});
  if (RemainingGrace(now) > absl::ZeroDuration()) ReportGrace(kServerLostData, now);
}

ClusterRecovery::Effects ClusterRecovery::EndGrace(BootTime now) {
  if (!store_up_ || RemainingGrace(now) <= absl::ZeroDuration()) return {};
  ended_at_ = now;
  for (const auto& [anchor, shard] : topology_.shards) {
    effects_.emplace_back(EndShardGrace{shard.get()});
  }
  for (const auto& [key, node] : topology_.nodes) {
    node->grace_until = node->slots_grace_until = BootTime();
    effects_.emplace_back(ToNode{node.get(), ToNode::kCloseSlots});
  }
  effects_.emplace_back(SetTimer{absl::ZeroDuration()});
  return TakeEffects();
}

ClusterRecovery::Effects ClusterRecovery::OnTimer(BootTime now) {
  ReportGrace(kServerLostData, now);
  return TakeEffects();
}

void ClusterRecovery::ReportGrace(const std::string& why, BootTime now) {
  const absl::Duration remaining = RemainingGrace(now);
  if (remaining > absl::ZeroDuration()) effects_.emplace_back(SetTimer{remaining});
  if (store_up_ || remaining == absl::ZeroDuration()) {
    effects_.emplace_back(StoreEvent{StoreEvent::Kind::kGrace, {}, remaining, why});
  }
}

void ClusterRecovery::ReportLoss(const std::string& why) {
  ++losses_;
  effects_.emplace_back(StoreEvent{StoreEvent::Kind::kForgot, {}, {}, why});
}

absl::Duration ClusterRecovery::RemainingGrace(BootTime now) const {
  BootTime until;
  for (const auto& [key, node] : topology_.nodes) {
    if (node->slots > 0 || node->up) until = std::max(until, node->grace_until);
  }
  return std::max(until - now, absl::ZeroDuration());
}

}  // namespace holdfast::redis
