// SPDX-License-Identifier: Apache-2.0
//
// A Store over all primaries of a Redis Cluster. A request goes to the node that has its key's hash
// slot, and comes back to be sent on if the slot has moved.
//
// The store is up while one of the servers is. Keys of the others are refused for now
// (StoreFailureKind::kRefused).
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "src/store/redis/cluster/cluster_grace.h"
#include "src/store/redis/cluster/cluster_listening.h"
#include "src/store/redis/cluster/map_keeper.h"
#include "src/store/redis/cluster/node_set.h"
#include "src/store/redis/cluster/shard_set.h"
#include "src/store/redis/node/options.h"
#include "src/store/redis/requests/redis_directory.h"
#include "src/store/store.h"

namespace holdfast::redis {

class ClusterStore final : public Store,
                           private NodeSet::Host,
                           private NodeStore::Cluster,
                           private ClusterNode::Owner,
                           private ShardRegistry::Owner,
                           private ClusterListening::Host {
 public:
  // `url` has seeds.
  ClusterStore(RedisStoreOptions options, const RedisUrl& url, uv_loop_t* loop);
  ~ClusterStore() override { Stop(); }

  absl::Status Start(StoreListener* listener) override;
  void Submit(StoreRequest request) override { queue_.push_back(std::move(request)); }
  void Flush() override;
  void EndGrace() override { grace_.EndGrace(); }
  Directory* directory() override { return &directory_; }
  std::string Describe() const override { return url_.Describe(); }
  void Stop() override;

 private:
  void OnMap(const SlotMap& map);
  void NoteUp(const std::string& detail);
  void NoteDown(const std::string& why);
  void Dispatch(StoreRequest&& request);
  void Route(StoreRequest&& request);
  void Seek(StoreRequest request);
  void List(StoreRequest request);
  void OnListed(uint64_t id, ListPage* page);

  // NodeSet::Host
  std::unique_ptr<ClusterNode> MakeNode(const NodePlace& place) override;
  void OnSlotMoved(int slot, ClusterNode* from, ClusterNode& to) override;

  // ClusterNode::Owner
  void OnNodeUp(ClusterNode& node) override;
  void OnNodeDown(ClusterNode& node, const std::string& why) override;
  void OnNodeReply(StoreReply reply) override;
  void OnNodeEvent(ClusterNode& node, StoreEvent event) override;

  // NodeStore::Cluster
  NodeStore::SlotPast PastOf(int slot, const NodeStore& store) const override {
    return grace_.PastOf(slot, store);
  }
  int AnySlotOf(const NodeStore& store) const override { return nodes_.FirstSlotOf(store); }
  bool IsRoutedTo(int slot, const NodeStore& store) override;
  bool OnSlotOpened(const NodeStore& store, const NodeStore::OpenedSlot& opened,
                    BootTime sent) override;
  void OnMigrations(const NodeStore& store, const MigrationWatch::View& before) override;
  bool PollSources() override { return grace_.moves().PollSources(); }
  void OnGrace(const NodeStore& store, absl::Duration remaining, const std::string& why) override;
  void OnAnswerOf(int slot, bool marked) override;
  void OnElsewhere(int slot, const RedisAddress& address) override;
  void OnDoubt() override { map_keeper_.AskSoon(); }
  void OnMaxLease(absl::Duration greatest) override { grace_.history().NoteMaxLease(greatest); }
  void HandOver(int slot, std::vector<StoreRequest> requests) override;
  void HandOverLines(int slot, const std::string& life) override;
  void LookFor(const NodeStore& store, const KeyName& name) override;
  void OnHeard(const NodeStore& store, const HeardNews& heard) override;
  void RenewAt(const RedisAddress& address, StoreRequest renewal) override;

  // ShardRegistry::Owner
  void OnShardTried() override;
  uint64_t OnShardLostData(const std::string& why) override;
  void Repeat(std::vector<StoreRequest> requests) override;
  void OnShardComplete(ShardRegistry& shard) override { grace_.OnShardComplete(shard); }
  void OnShardAdmits(ShardRegistry& shard) override { grace_.OnShardAdmits(shard); }

  // ClusterListening::Host
  ClusterNode* ListenerOf(int slot) override;
  std::vector<ClusterNode*> AllUp() override { return nodes_.AllUp(); }
  void Answer(uint64_t id, Result result) override;
  void Emit(StoreEvent event) override;

  const RedisStoreOptions options_;
  const RedisUrl url_;
  uv_loop_t* const loop_;
  const Clock& clock_;
  const KeyLayout layout_;
  StoreListener* listener_ = nullptr;
  MapKeeper map_keeper_;
  NodeSet nodes_;
  ShardSet shards_;
  ClusterGrace grace_;
  ClusterListening listening_;
  RedisDirectory directory_;
  UvTimer retry_timer_;  // causes a loop iteration, which ends with Flush()

  absl::flat_hash_set<std::string> known_ids_;  // of servers: one may come back at another address
  enum class Record { kUnread, kReading, kRead };
  Record layout_record_ = Record::kUnread;
  bool up_ = false;
  bool watched_ = false;
  bool slots_moved_ = false;  // since the last Flush()
  uint64_t losses_ = 0;       // how many kForgot were emitted
  std::string why_down_;
  std::vector<StoreRequest> queue_;
  std::vector<StoreRequest> flushing_;  // swapped with queue_, so that both keep their memory
  std::vector<StoreRequest> unrouted_;  // for slots that no known node has
  absl::flat_hash_map<uint64_t, std::string> lists_;  // listings in flight, and at which node
};

}  // namespace holdfast::redis
