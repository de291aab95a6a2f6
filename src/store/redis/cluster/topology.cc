// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/topology.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

// How long a change takes to reach all servers of a cluster.
constexpr absl::Duration kGossipDelay = absl::Seconds(5);
// The digest of a node's slots is their FNV-1a hash.
constexpr uint64_t kFnvBasis = 0xcbf29ce484222325;
constexpr uint64_t kFnvPrime = 0x100000001b3;

}  // namespace

std::string ClusterTopology::KeyOf(const NodePlace& place) {
  return absl::StrCat(place.id, "@", place.address.host, ":", place.address.port);
}

std::vector<NodeState*> ClusterTopology::AssignSlots(const SlotMap& map) {
  map_asked_at_ = map.asked_at;
  std::vector<NodeState*> primaries(kHashSlots);
  for (const auto& [first, last, place] : map.ranges) {
    std::fill(primaries.begin() + first, primaries.begin() + last + 1,
              nodes.at(KeyOf(place)).get());
  }
  for (const auto& [key, node] : nodes) {
    node->slots = 0;
    node->slots_digest = kFnvBasis;
    node->anchor = kNoSlot;
  }
  for (int slot = 0; slot < kHashSlots; ++slot) {
    NodeState* const node = primaries[static_cast<size_t>(slot)];
    if (node == nullptr) continue;
    if (++node->slots == 1 || AnchorRank(slot) < AnchorRank(node->anchor)) node->anchor = slot;
    node->slots_digest = (node->slots_digest ^ static_cast<uint64_t>(slot)) * kFnvPrime;
  }
  return primaries;
}

bool ClusterTopology::Retarget(int slot, NodeState* primary, BootTime now) {
  Route& to = route(slot);
  // The server that sent the map may not have heard yet what the slot's own server has said. Once
  // it has, a different map shows another move, in which the slot may have lost its locks.
  if (to.next == primary) to.redirected_at = BootTime();
  const bool knows_better =
      to.next != nullptr && to.next->up && now - to.redirected_at < kGossipDelay;
  if (!knows_better) to.next = primary;
  return to.now != to.next;
}

void ClusterTopology::Redirect(int slot, const RedisAddress& address, BootTime now) {
  const auto at = std::ranges::find_if(
      nodes, [&](const auto& node) { return node.second->place.address == address; });
  route(slot).next = at == nodes.end() ? nullptr : at->second.get();
  route(slot).redirected_at = now;
}

std::vector<std::shared_ptr<NodeState>> ClusterTopology::DropUnused() {
  std::vector<std::shared_ptr<NodeState>> dropped;
  for (const auto& [key, shared] : nodes) {
    NodeState* const node = shared.get();
    const auto leads_there = [node](const Route& to) { return to.now == node || to.next == node; };
    if (node->slots > 0 || !node->is_out_of_service() ||
        std::ranges::any_of(routes_, leads_there)) {
      continue;
    }
    node->dropped = true;
    node->shard = nullptr;
    dropped.push_back(shared);
  }
  std::erase_if(nodes, [](const auto& node) { return node.second->dropped; });
  return dropped;
}

std::vector<int> ClusterTopology::SlotsRoutedTo(const NodeState& node) const {
  std::vector<int> slots;
  for (int slot = 0; slot < kHashSlots; ++slot) {
    if (route(slot).now == &node) slots.push_back(slot);
  }
  return slots;
}

int ClusterTopology::FirstSlotOf(const NodeState& node) const {
  const auto first = std::ranges::find(routes_, &node, &Route::now);
  return first == routes_.end() ? kNoSlot : static_cast<int>(first - routes_.begin());
}

NodeState* ClusterTopology::WithId(const std::string& id) const {
  NodeState* found = nullptr;
  for (const auto& [key, node] : nodes) {
    if (node->place.id == id && (found == nullptr || node->slots > 0)) found = node.get();
  }
  return found;
}

BootTime ClusterTopology::CompleteAt() const {
  BootTime at = map_asked_at_;
  for (const auto& [key, node] : nodes) {
    const BootTime polled_at = node->activity.asked_at;
    if (node->slots > 0 && polled_at != BootTime()) at = std::min(at, polled_at);
  }
  return at;
}

}  // namespace holdfast::redis
