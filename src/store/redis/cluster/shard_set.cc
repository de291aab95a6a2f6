// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/shard_set.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

// The anchor of a set of slots, and their FNV-1a hash.
struct SlotSummary {
  void Add(int slot) {
    if (anchor == kNoSlot || AnchorRank(slot) < AnchorRank(anchor)) anchor = slot;
    digest = (digest ^ static_cast<uint64_t>(slot)) * 0x100000001b3;
  }
  int anchor = kNoSlot;
  uint64_t digest = 0xcbf29ce484222325;
};

}  // namespace

void ShardSet::Apply(const std::vector<ClusterNode*>& primaries) {
  primaries_ = primaries;
  absl::flat_hash_map<ClusterNode*, SlotSummary> summaries;
  for (size_t slot = 0; slot < primaries.size();) {
    ClusterNode* const node = primaries[slot];
    SlotSummary& summary = summaries[node];
    for (; slot < primaries.size() && primaries[slot] == node; ++slot) {
      summary.Add(static_cast<int>(slot));
    }
  }
  summaries.erase(nullptr);
  for (const auto& [key, node] : nodes_.all()) {
    const auto summary = summaries.find(node.get());
    if (summary == summaries.end()) continue;
    node->slots_digest = summary->second.digest;
    ShardAt(summary->second.anchor);
  }

  std::vector<int> obsolete;
  for (auto& [anchor, shard] : shards_) {
    // A shard that is missing from the map keeps its registry for the next primary.
    ClusterNode* const primary = primaries[static_cast<size_t>(anchor)];
    if (primary != nullptr && summaries[primary].anchor != anchor) {
      obsolete.push_back(anchor);
      continue;
    }
    if (std::exchange(shard.primary, primary) != primary) shard.registry->SetPrimary(std::nullopt);
    if (primary == nullptr) continue;
    primary->store().set_registry(shard.registry.get());
    shard.registry->SetSlots(absl::StrCat(absl::Hex(summaries[primary].digest)), mapped_at_);
  }
  for (const int anchor : obsolete) Remove(anchor);
  mapped_at_ = options_.clock->Now();
  Connect();
}

ShardSet::Shard& ShardSet::ShardAt(int anchor) {
  if (const auto it = shards_.find(anchor); it != shards_.end()) return it->second;
  RedisStoreOptions options = options_;
  if (mapped_at_.has_value()) options.no_grace = false;  // it applies only at start
  auto registry =
      std::make_unique<ShardRegistry>(options, url_, anchor, &last_repeat_id_, loop_, owner_);
  registry->Start().IgnoreError();  // an unreadable TLS file, which the node reports too
  return shards_[anchor] = Shard{std::move(registry), nullptr};
}

void ShardSet::Remove(int anchor) {
  const auto removed = shards_.extract(anchor);
  for (const auto& [key, node] : nodes_.all()) {
    if (node->store().registry() == removed.mapped().registry.get()) {
      node->store().set_registry(nullptr);
    }
  }
}

bool ShardSet::RoutesAllSlots(const ClusterNode& node) const {
  for (int slot = 0; slot < kHashSlots; ++slot) {
    if (primaries_[static_cast<size_t>(slot)] == &node && nodes_.route(slot).now != &node) {
      return false;
    }
  }
  return true;
}

void ShardSet::Connect() {
  for (auto& [anchor, shard] : shards_) {
    ShardRegistry& registry = *shard.registry;
    const bool up = shard.primary != nullptr && shard.primary->up();
    if (!up && registry.has_primary()) registry.SetPrimary(std::nullopt);
    if (!up || registry.has_primary() || !RoutesAllSlots(*shard.primary)) continue;
    // What a former primary has granted must not count after this daemon reports "reclaimed".
    for (const auto& [key, node] : nodes_.all()) {
      if (node.get() != shard.primary && node->store().registry() == &registry) {
        node->store().RefuseUnconfirmed("the shard has a new primary");
      }
    }
    shard.primary->store().RefreshPast();
    registry.SetPrimary(url_.At(shard.primary->place.address));
  }
}

bool ShardSet::AllTried() const {
  return std::all_of(shards_.begin(), shards_.end(), [](const auto& entry) {
    const Shard& shard = entry.second;
    return shard.primary == nullptr || !shard.primary->up() || shard.registry->was_tried();
  });
}

void ShardSet::Stop() {
  ForEach([](ShardRegistry& registry) { registry.Stop(); });
}

ClusterNode* ShardSet::PrimaryOf(const ShardRegistry& shard) const {
  for (const auto& [anchor, entry] : shards_) {
    if (entry.registry.get() == &shard && shard.has_primary()) return entry.primary;
  }
  return nullptr;
}

std::optional<BootTime> ShardSet::CompleteAt(const ShardRegistry& shard) const {
  const ClusterNode* const primary = PrimaryOf(shard);
  const std::optional<BootTime> at = shard.complete_at();
  if (primary == nullptr || !at.has_value()) return std::nullopt;
  const NodePast& past = primary->store().past();
  const bool lost_since = options_.clock->Now() - past.WholeFor() > *at;
  if (lost_since || !past.all_daemons_register()) return std::nullopt;
  return at;
}

std::optional<BootTime> ShardSet::CompleteAt(int slot, const ClusterNode& node) const {
  const ShardRegistry* const shard = node.store().registry();
  if (shard == nullptr || primaries_[static_cast<size_t>(slot)] != &node) return std::nullopt;
  return CompleteAt(*shard);
}

}  // namespace holdfast::redis
