// SPDX-License-Identifier: Apache-2.0
//
// Who waits for a key's release, and who watches, over all servers of a cluster. To the engine a
// subscription lasts as long as the store is up; here it is made anew where a server comes back or
// the key's slot has gone to another one.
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

class ClusterListening {
 public:
  class Host {
   public:
    virtual ~Host() = default;
    // Who has the slot and is up; null: nobody.
    virtual ClusterNode* ListenerOf(int slot) = 0;
    virtual std::vector<ClusterNode*> AllUp() = 0;
    virtual void Answer(uint64_t id, decltype(StoreReply::result) result) = 0;
    virtual void Emit(StoreEvent event) = 0;
  };

  ClusterListening(const KeyLayout& layout, Host* host) : layout_(layout), host_(*host) {}

  void Subscribe(uint64_t id, const KeyName& name);
  void Unsubscribe(const KeyName& name);
  void Watch(uint64_t id, const WatchOp& op);
  void Unwatch(const UnwatchOp& op);

  // Whether a hold that `node` watches is over, whose key is elsewhere now.
  void LookFor(ClusterNode& node, const KeyName& name);

  // `node` has come back, or is new.
  void OnNodeUp(ClusterNode& node);
  // At the end of a grace period the watches are repeated, because reclaims cause no events.
  void OnGrace(absl::Duration remaining);
  // The slot has gone from one to the other; null: nobody had it.
  void OnMoved(int slot, ClusterNode* from, ClusterNode& to);
  // Whether the answer is to a request of this.
  bool OnReply(const StoreReply& reply);
  // The store is down: so are all subscriptions.
  void Clear();

 private:
  // Requests of this to the servers have ids that the engine does not use.
  static constexpr uint64_t kOwn = uint64_t{1} << 63;
  struct Purpose {
    enum class Kind { kSubscribe, kSubscribeAgain, kWatch, kWatchAgain, kLook };
    Kind kind = Kind::kSubscribe;
    uint64_t id = 0;  // of the engine's request
    KeyName name = {};
    ClusterNode* node = nullptr;  // that looks, or is watched again
  };

  void SubscribeAgain(const KeyName& name, ClusterNode& node);
  void WatchAgain(ClusterNode& node);
  bool AwaitsWatches(const ClusterNode* node) const;
  bool IsWaitedFor(const KeyName& name) const;
  void SendTo(ClusterNode& node, decltype(StoreRequest::op) op, Purpose purpose);
  void AnswerWatch(uint64_t id);

  const KeyLayout& layout_;
  Host& host_;
  bool in_grace_ = false;
  uint64_t last_id_ = kOwn;
  absl::flat_hash_map<uint64_t, Purpose> asked_;
  absl::flat_hash_map<int, absl::flat_hash_set<KeyName>> names_;  // by slot: what is waited for
  std::set<std::pair<int, WatchOp>> watches_;       // with the slot of an exact one, or kNoSlot
  absl::flat_hash_map<uint64_t, size_t> starting_;  // WatchOps, and how many servers owe an answer
};

}  // namespace holdfast::redis
