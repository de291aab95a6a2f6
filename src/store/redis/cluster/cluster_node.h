// SPDX-License-Identifier: Apache-2.0
//
// Sends requests to one primary of a Redis Cluster. It adds to Node (node/node.h) what differs in a
// cluster: each hash slot has its own marker, the stored value by which a script detects lost data.
// Before the first request for a slot, this class opens the slot: open_slot.lua checks the marker,
// begins a grace period if one is needed, and returns the marker.
//
// Requests for a slot that has moved go back to the ClusterStore, in their order. Requests that
// arrive before the first attempt to connect has ended wait for it.
//
// Everything happens on the loop's thread.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redis/cluster/cluster_recovery.h"
#include "src/store/redis/cluster/node_monitor.h"
#include "src/store/redis/cluster/slot_gate.h"
#include "src/store/redis/node/node.h"

namespace holdfast::redis {

class ClusterNode final : public NodeState,
                          private Node::Host,
                          private SlotGate::Host,
                          private StoreListener {
 public:
  // `url` is the server's, and has its id. `cluster` outlives the node.
  ClusterNode(const RedisStoreOptions& options, const NodePlace& at, const RedisUrl& url,
              uv_loop_t* loop, ClusterStore* cluster);
  // Stops before the members are destroyed, because closing the connection calls back into this
  // object.
  ~ClusterNode() override { Stop(); }
  static ClusterNode& Of(NodeState& state) { return static_cast<ClusterNode&>(state); }

  // As in Store.
  absl::Status Start() { return node_.Start(this); }
  void Submit(StoreRequest&& request);
  void Flush() { node_.Flush(); }
  void Stop();

  void Apply(const ClusterRecovery::ToNode& effect);
  // The slot is at another node. ClusterStore::HandOver() follows, maybe at once.
  void Leave(int slot) { gate_.Leave(slot); }
  // If the slot is in use, opens it soon, before a request needs it. Its marker then names this
  // server, so that a later data loss on another server does not give it a grace period.
  void OpenSoon(int slot);
  // Sends a renewal or takeover whose slot is migrating, with a script that accesses only the
  // lock's key. `asked`: this server is importing the slot, so ASKING must precede the call.
  void SendAlone(StoreRequest request, bool asked);
  // The slot has come from another server, with wait queues that have entries of `daemon`.
  // Continues that daemon's heartbeats here.
  void TakeOverQueues(int slot, const std::string& daemon);
  // The result of a read that the watch feed had to make at another node.
  void OnReadElsewhere(Result result) { responder_.Respond(kFeedRequestId, std::move(result)); }

  // Whether requests wait for the server, which has not responded since `time`.
  bool IsSilentSince(BootTime time);
  const SlotGate& gate() const { return gate_; }

  Connection& connection() { return connection_; }
  Subscriber& subscriber() { return node_.subscriber(); }
  BootTime confirmed() { return node_.server_clock().confirmed(); }
  CautiousClock& cautious_clock() { return node_.server_clock().cautious_clock(); }
  bool has_older_daemons() { return node_.encoder().mixed(); }
  WatchFeed& feed() { return node_.feed(); }
  // Whether any daemon watches, according to this server.
  bool watched() const { return watched_; }

 private:
  // Node::Host
  void Open(const std::function<void()>& done) override;
  void OnDown() override;
  std::optional<Result> Refusal(const StoreRequest& request) override;
  void Send(std::unique_ptr<Command> command) override;
  void Encode(const Command& command, absl::string_view head, absl::string_view script,
              RespWriter* out) override;
  Pipeline::Verdict OnReply(std::unique_ptr<Command> command, const redisReply& reply) override;
  void NoteGrace(absl::Duration remaining, const std::string& why) override;
  void NoteChange(const StoreRequest& request, BootTime sent, const Result& result) override;
  void OnWatchEvent(const HeardNews& heard) override;
  bool Serves(const KeyName& name) override;

  // SlotGate::Host
  void Carry(std::unique_ptr<Command> command) override { node_.Transmit(std::move(command)); }
  void OpenSlot(int slot) override;
  void HandOver(int slot, SlotGate::Commands commands) override;
  void GiveUp(SlotGate::Commands commands, SlotGate::Why why) override;

  // StoreListener
  void OnStoreReply(StoreReply reply) override;
  void OnStoreEvent(StoreEvent event) override;

  ClusterRecovery::SlotPast PastOf(int slot);
  void LoadOpenSlot();
  // Opens the next few slots of `to_open_`.
  void OpenMore();
  void SendOpenSlot(int slot);
  void OnMarker(int slot, BootTime sent, const redisReply& reply);
  void OnNotOpened(int slot, const redisReply& reply);
  void NotCarriedOut(std::unique_ptr<Command> command, const SlotTrouble& trouble);
  void SendEachAlone(std::vector<StoreRequest> requests);
  void OnSentAlone(StoreRequest request, bool asked, BootTime sent, const redisReply* reply);
  // The migration is over, so the request joins the slot's other calls again.
  void SendBehindOthers(StoreRequest request);
  // A listing leaves out the keys of a slot that is being moved.
  void SkipSlot(std::unique_ptr<Command> command);
  void Refuse(const Command& command, const std::string& why);

  ClusterStore& cluster_;
  const Clock& clock_;
  Node node_;
  // Parts of node_.
  Connection& connection_;
  Responder& responder_;
  const KeyLayout& layout_;
  const ScriptSet& scripts_;

  NodeMonitor monitor_;
  SlotGate gate_;
  UvTimer open_timer_;
  std::string open_slot_sha_;        // empty: the server does not know the script
  std::deque<int> to_open_;          // the slots passed to OpenSoon()
  std::vector<StoreRequest> early_;  // submitted before the first attempt to connect was over
  bool watched_ = false;
};

}  // namespace holdfast::redis
