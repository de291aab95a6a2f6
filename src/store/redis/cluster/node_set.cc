// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/node_set.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

// How long a change takes to reach all servers of a cluster.
constexpr absl::Duration kGossipDelay = absl::Seconds(5);

std::string KeyOf(const NodePlace& place) {
  return absl::StrCat(place.id, "@", place.address.host, ":", place.address.port);
}

}  // namespace

std::vector<ClusterNode*> NodeSet::Apply(const SlotMap& map) {
  for (auto& [key, node] : nodes_) node->slots = 0;
  std::vector<ClusterNode*> owners(kHashSlots);
  for (const auto& [first, last, place] : map.ranges) {
    const std::string key = KeyOf(place);
    if (!nodes_.contains(key)) nodes_.emplace(key, host_.MakeNode(place));
    ClusterNode* const node = nodes_.at(key).get();
    node->slots += static_cast<size_t>(last - first) + 1;
    std::fill(owners.begin() + first, owners.begin() + last + 1, node);
  }
  const BootTime now = clock_.Now();
  for (int slot = 0; slot < kHashSlots; ++slot) {
    Route& to = route(slot);
    // The server that sent the map may not have heard yet what the slot's own server has said.
    const bool knows_better =
        to.next != nullptr && to.next->up() && now - to.redirected_at < kGossipDelay;
    if (!knows_better) to.next = owners[static_cast<size_t>(slot)];
    if (to.now == to.next) continue;
    if (to.now != nullptr && to.now->up()) {
      to.now->store().Leave(slot);
    } else {
      Settle(slot);
    }
  }
  return owners;
}

ClusterNode& NodeSet::Add(const NodePlace& place) {
  if (ClusterNode* const known = WithId(place.id)) return *known;
  return *nodes_.emplace(KeyOf(place), host_.MakeNode(place)).first->second;
}

Connection* NodeSet::ConnectionFor(int slot) const {
  ClusterNode* const node = route(slot).now;
  return node != nullptr && node->up() ? &node->store().connection() : nullptr;
}

ClusterNode* NodeSet::WithId(const std::string& id) const {
  ClusterNode* found = nullptr;
  for (const auto& [key, node] : nodes_) {
    if (node->place.id == id && (found == nullptr || node->slots > 0)) found = node.get();
  }
  return found;
}

void NodeSet::DropUnused() {
  for (auto it = nodes_.begin(); it != nodes_.end();) {
    const ClusterNode* const node = it->second.get();
    const auto leads_there = [node](const Route& to) { return to.now == node || to.next == node; };
    if (node->slots > 0 || node->up() || !node->was_tried() ||
        std::any_of(routes_.begin(), routes_.end(), leads_there)) {
      ++it;
      continue;
    }
    it->second->store().set_registry(nullptr);
    unused_.push_back(std::move(it->second));
    it = nodes_.erase(it);
  }
}

void NodeSet::Redirect(int slot, const RedisAddress& address) {
  const auto at = std::find_if(nodes_.begin(), nodes_.end(), [&](const auto& node) {
    return node.second->place.address == address;
  });
  route(slot).next = at == nodes_.end() ? nullptr : at->second.get();
  route(slot).redirected_at = clock_.Now();
}

void NodeSet::Settle(int slot) {
  Route& to = route(slot);
  ClusterNode* const from = std::exchange(to.now, to.next);
  if (to.now == nullptr || to.now == from) return;
  host_.OnSlotMoved(slot, from, *to.now);
}

void NodeSet::SettleAllOf(const ClusterNode& node) {
  for (int slot = 0; slot < kHashSlots; ++slot) {
    if (route(slot).now == &node && route(slot).next != &node) Settle(slot);
  }
}

void NodeSet::Flush() {
  for (const std::unique_ptr<ClusterNode>& node : unused_) node->Flush();
  unused_.clear();
  for (auto& [key, node] : nodes_) node->Flush();
}

std::vector<ClusterNode*> NodeSet::AllUp() const {
  std::vector<ClusterNode*> up;
  for (const auto& [key, node] : nodes_) {
    if (node->up()) up.push_back(node.get());
  }
  return up;
}

ClusterNode* NodeSet::UpAt(const RedisAddress& address) const {
  for (const auto& [key, node] : nodes_) {
    const RedisAddress& own = node->place.address;
    const bool is_named =
        own == address || (own.hostname == address.host && own.port == address.port);
    if (is_named && node->up()) return node.get();
  }
  return nullptr;
}

ClusterNode* NodeSet::Find(const NodeStore& store) const {
  for (const auto& [key, node] : nodes_) {
    if (&node->store() == &store) return node.get();
  }
  return nullptr;
}

int NodeSet::FirstSlotOf(const NodeStore& store) const {
  for (int slot = 0; slot < kHashSlots; ++slot) {
    if (route(slot).now != nullptr && &route(slot).now->store() == &store) return slot;
  }
  return kNoSlot;
}

}  // namespace holdfast::redis
