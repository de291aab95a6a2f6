// SPDX-License-Identifier: Apache-2.0
//
// Keeps the engine's subscriptions to key releases, and its watches, in force on all servers of a
// cluster. The engine expects a subscription to last as long as the store is up, but a single
// server can fail and a key's slot can move. So this class subscribes again in both cases, and then
// wakes the key's waiters, because they may have missed a release.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "src/base/store_types.h"
#include "src/store/redis/cluster/cluster_node.h"

namespace holdfast::redis {

class ClusterSubscriptions {
 public:
  ClusterSubscriptions(const KeyLayout& layout, ClusterStore* cluster)
      : layout_(layout), cluster_(*cluster) {}

  void Subscribe(uint64_t id, const KeyName& name);
  void Unsubscribe(const KeyName& name);
  void Watch(uint64_t id, const WatchOp& op);
  void Unwatch(const UnwatchOp& op);

  // Reads a key for the watch feed of `node`, which tracks a hold whose slot is elsewhere now.
  void ReadElsewhere(ClusterNode& node, const KeyName& name);

  // `node` has come back, or is new.
  void OnNodeUp(ClusterNode& node);
  // At the end of a grace period the watches are repeated, because reclaims cause no events.
  void OnGrace(absl::Duration remaining);
  // `from` is null if no node had the slot.
  void OnMoved(int slot, ClusterNode* from, ClusterNode& to);
  // Returns whether it is the response to one of this class's requests.
  bool OnReply(const StoreReply& reply);
  // The store is down, which ends all subscriptions.
  void Clear();

 private:
  // The ids of this class's own requests begin here, above all ids of the engine.
  static constexpr uint64_t kFirstOwnId = uint64_t{1} << 63;
  // Why this class has sent a request to a node.
  struct Purpose {
    enum class Kind { kSubscribe, kSubscribeAgain, kWatch, kWatchAgain, kRead };
    Kind kind = Kind::kSubscribe;
    uint64_t id = 0;  // of the engine's request
    KeyName name = {};
    ClusterNode* node = nullptr;  // that reads, or is watched again
  };

  void SubscribeAgain(const KeyName& name, ClusterNode& node);
  void WatchAgain(ClusterNode& node);
  bool AwaitsWatches(const ClusterNode* node) const;
  bool IsWaitedFor(const KeyName& name) const;
  void SendTo(ClusterNode& node, decltype(StoreRequest::op) op, Purpose purpose);
  void RespondToWatch(uint64_t id);

  const KeyLayout& layout_;
  ClusterStore& cluster_;
  bool in_grace_ = false;
  uint64_t last_id_ = kFirstOwnId;
  absl::flat_hash_map<uint64_t, Purpose> pending_;
  absl::flat_hash_map<int, absl::flat_hash_set<KeyName>> names_;  // by slot: what is waited for
  std::set<std::pair<int, WatchOp>> watches_;       // with the slot of an exact one, or kNoSlot
  absl::flat_hash_map<uint64_t, size_t> starting_;  // WatchOps, and the responses still due
};

}  // namespace holdfast::redis
