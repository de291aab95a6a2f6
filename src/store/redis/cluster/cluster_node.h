// SPDX-License-Identifier: Apache-2.0
//
// One primary as the cluster's store sees it: its store, and how it is. Requests wait for the first
// connection, for which a slot that is moved to a new server does not let its callers fail.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "src/store/redis/cluster/node_store.h"
#include "src/store/store.h"

namespace holdfast::redis {

class ClusterNode final : private StoreListener {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    virtual void OnNodeUp(ClusterNode& node) = 0;
    virtual void OnNodeDown(ClusterNode& node, const std::string& why) = 0;
    virtual void OnNodeReply(StoreReply reply) = 0;
    // Neither kUp nor kDown.
    virtual void OnNodeEvent(ClusterNode& node, StoreEvent event) = 0;
  };

  ClusterNode(NodePlace place, std::unique_ptr<NodeStore> store, Owner* owner)
      : place(std::move(place)), store_(std::move(store)), owner_(*owner) {}

  const NodePlace place;

  absl::Status Start() { return store_->Start(this); }
  void Submit(StoreRequest&& request);
  void Flush() { store_->Flush(); }

  NodeStore& store() { return *store_; }
  const NodeStore& store() const { return *store_; }
  bool up() const { return up_; }
  // The first attempt to connect is over.
  bool was_tried() const { return was_tried_; }

  // It got its first slots after this daemon had come, and is what it was then: nothing of them can
  // have been lost before.
  bool is_fresh() const {
    return joined && !store_->past().was_replica() && store_->past().lives() <= 1;
  }

  // Of the cluster's store.
  size_t slots = 0;           // that it has by the latest map
  uint64_t slots_digest = 0;  // of the same
  BootTime moved_at;          // when one of its slots last arrived or was migrating
  BootTime gave_slot_at;      // when this daemon last saw one of them go to another node
  bool joined = false;        // it was not in the first one
  bool watched = false;
  BootTime grace_until;  // the latest of its slots, as far as is known

 private:
  void OnStoreReply(StoreReply reply) override { owner_.OnNodeReply(std::move(reply)); }
  void OnStoreEvent(StoreEvent event) override;
  void SubmitEarly();

  const std::unique_ptr<NodeStore> store_;
  Owner& owner_;
  bool up_ = false;
  bool was_tried_ = false;
  std::vector<StoreRequest> early_;
};

}  // namespace holdfast::redis
