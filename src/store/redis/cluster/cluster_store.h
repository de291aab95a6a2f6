// SPDX-License-Identifier: Apache-2.0
//
// The Store for a Redis Cluster. A request goes to the primary that has its key's hash slot
// (cluster_node.h), and is routed again if the slot has moved. The decisions about data loss and
// grace periods are made by ClusterRecovery. This class passes it the slot maps and the nodes'
// events, and carries out the effects that it returns.
//
// The store is up while one of the servers is. Requests for the others' keys get
// StoreFailureKind::kRefused.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "src/store/redis/cluster/cluster_node.h"
#include "src/store/redis/cluster/cluster_recovery.h"
#include "src/store/redis/cluster/cluster_subscriptions.h"
#include "src/store/redis/cluster/layout_record.h"
#include "src/store/redis/cluster/map_keeper.h"
#include "src/store/redis/failover/effect_queue.h"
#include "src/store/redis/requests/redis_directory.h"
#include "src/store/store.h"

namespace holdfast::redis {

class ClusterStore final : public Store {
 public:
  // `url` has seeds: the servers that are asked for the first slot map.
  ClusterStore(RedisStoreOptions options, const RedisUrl& url, uv_loop_t* loop);
  ~ClusterStore() override { Stop(); }

  absl::Status Start(StoreListener* listener) override;
  void Submit(StoreRequest request) override { queue_.push_back(std::move(request)); }
  void Flush() override;
  void EndGrace() override { Apply(recovery_.EndGrace(clock_.Now())); }
  Directory* directory() override { return &directory_; }
  std::string Describe() const override { return url_.Describe(); }
  void Stop() override;

  // ---- For the store's own parts
  ClusterTopology& topology() { return topology_; }
  ClusterRecovery& recovery() { return recovery_; }
  ClusterSubscriptions& subscriptions() { return subscriptions_; }
  // Takes the result of any event of recovery().
  void Apply(ClusterRecovery::Effects effects) { effects_.Apply(std::move(effects)); }

  // The slot's node; null while it is down or unknown.
  ClusterNode* UpNodeOf(int slot) const;
  std::vector<ClusterNode*> AllUp() const;
  // The slot map may be out of date.
  void RefreshMapSoon() { map_keeper_.RefreshSoon(); }
  // Emits the first kUp, unless a node or a shard is still being tried.
  void ReportUpIfReady();

  void OnNodeUp(ClusterNode& node);
  void OnNodeDown(ClusterNode& node, const std::string& why);
  void OnNodeReply(StoreReply reply);
  // Neither kUp nor kDown.
  void OnNodeEvent(StoreEvent event);
  void OnActivity(NodeState& node, SlotActivity activity);
  // A server says where the slot is. HandOver() follows.
  void OnElsewhere(int slot, const RedisAddress& address);
  // The slot's previous node has nothing of it in flight. These requests go to the next one.
  void HandOver(int slot, std::vector<StoreRequest> requests);
  // The slot of this renewal or takeover is migrating, and its lock has arrived at `address`.
  void SendAloneTo(const RedisAddress& address, StoreRequest request);
  // Sends recent writes again after a data loss (Recovery::Repeat).
  void Repeat(std::vector<StoreRequest> requests);
  void Respond(uint64_t id, Result result);
  void Emit(StoreEvent event);

 private:
  void ApplyOne(ClusterRecovery::Effect& effect);
  void OnMap(const SlotMap& map);
  NodeState* AddNode(const NodePlace& place);  // null if the topology has it already
  void AddShard(int anchor);
  // Routes the slot to its next node.
  void Settle(int slot);
  Connection* ConnectionFor(int slot) const;
  void NoteUp(const std::string& detail);
  void NoteDown(const std::string& why);
  // Whether requests have waited long for a silent node, a migration or a slot without a node,
  // while some node responds. The polls of the nodes cause a Flush() that asks at least every
  // second.
  bool IsPartlyStalled();
  void Dispatch(StoreRequest&& request);
  void Route(StoreRequest&& request);
  // The request's slot has moved, or no node has it. Asks for a new slot map, and routes the
  // request again in the next Flush(). It fails once the slot has been sought for 2 s.
  void Seek(StoreRequest request);
  void List(StoreRequest request);
  void OnListed(uint64_t id, ListPage* page);

  const RedisStoreOptions options_;
  const RedisUrl url_;
  uv_loop_t* const loop_;
  const Clock& clock_;
  const KeyLayout layout_;
  StoreListener* listener_ = nullptr;
  uint64_t last_repeat_id_ = kFirstRepeatId;
  MapKeeper map_keeper_;
  ClusterTopology topology_;
  std::vector<std::shared_ptr<NodeState>> dropped_;  // deleted by the next Flush()
  ClusterRecovery recovery_;
  EffectQueue<ClusterRecovery::Effect> effects_;
  LayoutRecord layout_record_;
  ClusterSubscriptions subscriptions_;
  RedisDirectory directory_;
  UvTimer recovery_timer_;
  UvTimer retry_timer_;  // causes a loop iteration, which ends with Flush()

  absl::flat_hash_set<std::string> known_ids_;  // of servers: one may come back at another address
  enum class Record { kUnread, kReading, kRead };
  Record layout_state_ = Record::kUnread;
  bool up_ = false;
  bool watched_ = false;
  bool partly_stalled_ = false;
  // Of the servers that slots have left. A slot may have no known server for a moment.
  CautiousClock former_clocks_{options_.max_lease};
  bool slots_moved_ = false;  // since the last Flush()
  std::string why_down_;
  std::vector<StoreRequest> queue_;
  std::vector<StoreRequest> flushing_;  // swapped with queue_, so that both keep their memory
  std::vector<StoreRequest> unrouted_;  // for slots that no known node has
  absl::flat_hash_map<uint64_t, std::string> lists_;  // listings in flight, and at which node
};

}  // namespace holdfast::redis
