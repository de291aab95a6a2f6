// SPDX-License-Identifier: Apache-2.0
//
// The primaries of a cluster, and which of them gets the requests for each hash slot. A slot
// changes its node only after the previous one has responded to everything, which keeps the
// requests for a key in order.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "src/store/redis/cluster/cluster_node.h"
#include "src/store/redis/cluster/slot_map.h"

namespace holdfast::redis {

class NodeSet {
 public:
  using Nodes = std::map<std::string, std::unique_ptr<ClusterNode>>;  // by id and address

  struct Route {
    ClusterNode* now = nullptr;   // null: no node has the slot
    ClusterNode* next = nullptr;  // once `now` has responded to everything
    BootTime redirected_at;       // when the slot's own server last named `next`
    BootTime sought_since;        // no request for the slot has been carried out since
  };

  class Host {
   public:
    virtual ~Host() = default;
    // Returns a started node.
    virtual std::unique_ptr<ClusterNode> MakeNode(const NodePlace& place) = 0;
    // `from` is null if no node had the slot.
    virtual void OnSlotMoved(int slot, ClusterNode* from, ClusterNode& to) = 0;
  };

  NodeSet(const Clock& clock, Host* host) : clock_(clock), host_(*host), routes_(kHashSlots) {}

  // Returns each slot's primary according to the map; null if it has none.
  std::vector<ClusterNode*> Apply(const SlotMap& map);
  // The node with this id, which is added if there is none. It need not have a slot.
  ClusterNode& Add(const NodePlace& place);
  // Deletes, with the next Flush(), the nodes that are down and that no slot needs.
  void DropUnused();
  // A server says that the slot is at `address`.
  void Redirect(int slot, const RedisAddress& address);
  // The slot's previous node has nothing of it in flight.
  void Settle(int slot);
  // Settles the slots that were to leave a node which has gone down.
  void SettleAllOf(const ClusterNode& node);
  void Flush();

  const Nodes& all() const { return nodes_; }
  std::vector<ClusterNode*> AllUp() const;
  ClusterNode* UpAt(const RedisAddress& address) const;
  // To the slot's primary; null while that is down or unknown.
  Connection* ConnectionFor(int slot) const;
  // Of several addresses, the one that has slots. Null if there is none.
  ClusterNode* WithId(const std::string& id) const;
  // Null if the store's node has been dropped.
  ClusterNode* Find(const NodeStore& store) const;
  // The lowest slot that is routed to the store; kNoSlot if there is none.
  int FirstSlotOf(const NodeStore& store) const;
  Route& route(int slot) { return routes_[static_cast<size_t>(slot)]; }
  const Route& route(int slot) const { return routes_[static_cast<size_t>(slot)]; }

 private:
  const Clock& clock_;
  Host& host_;
  Nodes nodes_;
  std::vector<std::unique_ptr<ClusterNode>> unused_;
  std::vector<Route> routes_;  // by slot
};

}  // namespace holdfast::redis
