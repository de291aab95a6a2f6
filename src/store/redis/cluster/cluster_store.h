// SPDX-License-Identifier: Apache-2.0
//
// A Store over all primaries of a Redis Cluster. Each has a store of its own (node_store.h); a
// request goes to the one that has its key's hash slot, and comes back to be sent on where the slot
// has been moved. So a key's requests are carried out in their order.
//
// The store is up while one of the servers is. What the others have is refused for now
// (StoreFailureKind::kRefused), key by key.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "src/store/redis/cluster/cluster_listening.h"
#include "src/store/redis/cluster/cluster_node.h"
#include "src/store/redis/cluster/map_keeper.h"
#include "src/store/redis/cluster/node_store.h"
#include "src/store/redis/cluster/slot_history.h"
#include "src/store/redis/node/options.h"
#include "src/store/store.h"

namespace holdfast::redis {

class ClusterStore final : public Store,
                           private NodeStore::Cluster,
                           private ClusterNode::Owner,
                           private ClusterListening::Host {
 public:
  // `url` has seeds.
  ClusterStore(RedisStoreOptions options, const RedisUrl& url, uv_loop_t* loop);
  ~ClusterStore() override;

  absl::Status Start(StoreListener* listener) override;
  void Submit(StoreRequest request) override { queue_.push_back(std::move(request)); }
  void Flush() override;
  void EndGrace() override;
  std::string Describe() const override { return url_.Describe(); }
  void Stop() override;

 private:
  // The servers, and who has which slot.
  void OnMap(const SlotMap& map);
  void OnNoServer(const std::string& why);
  ClusterNode* NodeAt(const NodePlace& place);
  void DropUnused();
  void Settle(int slot);
  void OnNodeUp(ClusterNode& node) override;
  void OnNodeDown(ClusterNode& node, const std::string& why) override;
  void NoteUp(const std::string& detail);
  void NoteDown(const std::string& why);

  // Requests.
  void Dispatch(StoreRequest request);
  void Route(StoreRequest request);
  void Seek(StoreRequest request);
  void List(StoreRequest request);
  void OnListed(uint64_t id, ListPage* page);
  void OnNodeReply(StoreReply reply) override;
  void OnNodeEvent(ClusterNode& node, StoreEvent event) override;
  void LearnGrace(absl::Duration remaining, const std::string& why);

  // What the nodes ask and tell.
  NodeStore::SlotPast PastOf(int slot, const NodeStore& store) const override;
  int AnySlotOf(const NodeStore& store) const override;
  bool OnSlotOpened(const NodeStore& store, int slot, const std::string& marker,
                    absl::Duration grace, const std::string& why) override;
  void OnAnswerOf(int slot, bool marked) override;
  void OnElsewhere(int slot, const RedisAddress& address) override;
  void OnDoubt() override { map_keeper_.AskSoon(); }
  void OnMaxLease(absl::Duration greatest) override { history_.NoteMaxLease(greatest); }
  void HandOver(int slot, std::vector<StoreRequest> requests) override;
  void HandOverLines(int slot, const std::string& life) override;
  void LookFor(const NodeStore& store, const KeyName& name) override;
  void OnHeard(const NodeStore& store, const HeardNews& heard) override;
  void RenewAt(const RedisAddress& address, StoreRequest renewal) override;

  ClusterNode* ListenerOf(int slot) override;
  std::vector<ClusterNode*> AllUp() override;
  void Answer(uint64_t id, decltype(StoreReply::result) result) override;
  void Emit(StoreEvent event) override;

  struct SlotRoute {
    ClusterNode* now = nullptr;   // who gets what is asked about the slot; null: nobody has it
    ClusterNode* next = nullptr;  // and once all that it was sent is answered
    bool came_whole = false;      // from a server that was there
    BootTime told_at;             // the slot's last server has said so itself
    BootTime sought_since;        // nobody has carried out what was asked about it since then
  };

  const RedisStoreOptions options_;
  const RedisUrl url_;
  uv_loop_t* const loop_;
  const Clock& clock_;
  const KeyLayout layout_;
  StoreListener* listener_ = nullptr;
  MapKeeper map_keeper_;
  SlotHistory history_;
  ClusterListening listening_;
  UvTimer grace_timer_;
  UvTimer homeless_timer_;        // makes a turn of the loop, which ends with Flush()
  bool grace_was_ended_ = false;  // by an operator, at vouched_at_
  BootTime grace_until_;
  absl::flat_hash_set<std::string> known_ids_;  // of servers: one may come back at another address
  std::optional<BootTime> vouched_at_;          // the operator said that nobody holds
  int64_t token_ = 0;                           // the greatest that was granted
  bool up_ = false;
  bool watched_ = false;
  std::string why_down_;

  std::map<std::string, std::unique_ptr<ClusterNode>> nodes_;  // by id and address
  std::vector<std::unique_ptr<ClusterNode>> unused_;           // to be deleted with the next turn
  std::vector<SlotRoute> routes_;                              // by slot
  std::vector<StoreRequest> queue_;
  std::vector<StoreRequest> homeless_;  // about slots that nobody has, as far as is known
  absl::flat_hash_map<uint64_t, std::string> lists_;  // of the engine, and at which node
};

}  // namespace holdfast::redis
