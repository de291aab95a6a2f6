// SPDX-License-Identifier: Apache-2.0
//
// One primary of a cluster: a Node with a marker for each hash slot that the server has. Requests
// for other slots go back to the cluster.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redis/cluster/migration_watch.h"
#include "src/store/redis/cluster/node_past.h"
#include "src/store/redis/cluster/shard_registry.h"
#include "src/store/redis/cluster/slot_gate.h"
#include "src/store/redis/cluster/slot_map.h"
#include "src/store/redis/node/node.h"

namespace holdfast::redis {

class NodeStore final : private Node::Host, private SlotGate::Host {
 public:
  // What a slot's grace depends on beside the server itself (open_slot.lua).
  struct SlotPast {
    absl::Duration node_whole_for;          // the server has lost no data that the slot had
    absl::Duration whole_for;               // nor has any other of the cluster
    std::optional<absl::Duration> lost;     // since LostInMove()
    std::optional<BootTime> moved_at;       // SlotMove::at
    std::optional<absl::Duration> seen;     // since this daemon last saw its marker somewhere
    std::optional<absl::Duration> vouched;  // since the operator vouched that nobody holds
    int64_t token = 0;                      // the greatest that this daemon has seen
    absl::Duration max_lease;               // the greatest among the daemons
  };

  // The result of open_slot.lua (opened_slot_row).
  struct OpenedSlot {
    int slot = kNoSlot;
    std::string marker;
    absl::Duration grace;
    std::string why;  // for the log
    bool marker_gone = false;
  };

  class Cluster {
   public:
    virtual ~Cluster() = default;
    virtual SlotPast PastOf(int slot, const NodeStore& node) const = 0;
    // A slot that the server has; kNoSlot: none is known.
    virtual int AnySlotOf(const NodeStore& node) const = 0;
    // Whether requests for the slot go to this server.
    virtual bool IsRoutedTo(int slot, const NodeStore& node) = 0;
    // Comes before any answer about the slot. Answers whether its data may lack what was there.
    virtual bool OnSlotOpened(const NodeStore& node, const OpenedSlot& opened, BootTime sent) = 0;
    // The node's MigrationWatch has polled.
    virtual void OnMigrations(const NodeStore& node, const MigrationWatch::View& before) = 0;
    // As SlotMoves::PollSources().
    virtual bool PollSources() = 0;
    // A call about the slot was carried out. `marked`: only since its marker was the known one.
    virtual void OnAnswerOf(int slot, bool marked) = 0;
    // The server says where the slot is. HandOver() follows.
    virtual void OnElsewhere(int slot, const RedisAddress& address) = 0;
    // One of the node's slots grants nothing for so long.
    virtual void OnGrace(const NodeStore& node, absl::Duration remaining,
                         const std::string& why) = 0;
    // The map of the slots may be wrong.
    virtual void OnDoubt() = 0;
    // A node reports the greatest --max-lease among the daemons.
    virtual void OnMaxLease(absl::Duration greatest) = 0;
    // For whoever has the slot now. Nothing of it is in flight here.
    virtual void HandOver(int slot, std::vector<StoreRequest> requests) = 0;
    // So do the lines in which this life of the daemon stands.
    virtual void HandOverLines(int slot, const std::string& life) = 0;
    // The same, for the node's own watch: OnLookedFor() follows.
    virtual void LookFor(const NodeStore& node, const KeyName& name) = 0;
    // News of a key that another server may have had before: HearFromElsewhere() follows there.
    virtual void OnHeard(const NodeStore& node, const HeardNews& heard) = 0;
    // Its slot is being moved, and the lock has arrived there already.
    virtual void RenewAt(const RedisAddress& address, StoreRequest renewal) = 0;
  };

  // `url` is of the server, and has its id. `cluster` outlives it.
  NodeStore(const RedisStoreOptions& options, const RedisUrl& url, uv_loop_t* loop,
            Cluster* cluster);
  ~NodeStore() override;

  // As in Store.
  absl::Status Start(StoreListener* listener) { return node_.Start(listener); }
  void Submit(StoreRequest&& request) { node_.Submit(std::move(request)); }
  void Flush() { node_.Flush(); }
  const std::string& Describe() const { return node_.Describe(); }
  void Stop();

  // The registry of the shard that the server leads or last led; null if there is none.
  void set_registry(ShardRegistry* registry) { registry_ = registry; }
  ShardRegistry* registry() const { return registry_; }
  // See Node.
  void RefuseUnconfirmed(const std::string& why) { node_.RefuseUnconfirmed(why); }
  // Reads the server's record now instead of with the next periodic call.
  void RefreshPast();

  // The slot is another's. The cluster's HandOver() follows, maybe at once.
  void Leave(int slot) { gate_.Leave(slot); }
  // Each slot is opened again before its next use.
  void CloseSlots() { gate_.CloseAll(); }
  // Opens the slot soon, if it is in use, before anybody asks for it. So its marker names this
  // server, and what others lose later does not matter to it.
  void LookAfter(int slot);
  // The same for a slot that is open already.
  void Reopen(int slot);
  // A renewal that touches nothing but the lock. `asked`: the server is the slot's next.
  void RenewAlone(StoreRequest renewal, bool asked);

  // Waiters of this daemon stand in lines of the slot, which has come from another server.
  void TakeOverLines(int slot, const std::string& life);
  void OnLookedFor(Result result) { responder_.Answer(kFeedRequestId, std::move(result)); }
  void HearFromElsewhere(const HeardNews& heard) { node_.feed().OnHeardElsewhere(heard); }

  const NodePast& past() const { return past_; }
  MigrationWatch& migrations() { return migrations_; }
  const MigrationWatch& migrations() const { return migrations_; }
  Connection& connection() { return connection_; }

 private:
  void Open(const std::function<void()>& done) override;
  void OnDown(bool was_up) override;
  std::optional<Result> Refusal(const StoreRequest& request) override;
  void Send(std::unique_ptr<Command> command) override;
  void Encode(const Command& command, absl::string_view head, absl::string_view script,
              RespWriter* out) override;
  Pipeline::Verdict OnReply(std::unique_ptr<Command> command, const redisReply& reply) override;
  void NoteGrace(absl::Duration remaining, const std::string& why) override {
    cluster_.OnGrace(*this, remaining, why);
  }
  void NoteChange(const StoreRequest& request, BootTime sent, const Result& result) override;
  void OnHeard(const HeardNews& heard) override { cluster_.OnHeard(*this, heard); }
  bool Serves(const KeyName& name) override {
    return cluster_.IsRoutedTo(layout_.SlotOf(name), *this);
  }

  void Carry(std::unique_ptr<Command> command) override { node_.Transmit(std::move(command)); }
  void OpenSlot(int slot) override;
  void HandOver(int slot, SlotGate::Commands commands) override;
  void GiveUp(SlotGate::Commands commands, SlotGate::Why why) override;

  void SendOpenSlot(int slot);
  void LoadOpenSlot();
  void OnMarker(int slot, BootTime sent, const redisReply& reply);
  void OnNotOpened(int slot, const redisReply& reply);
  void NotCarriedOut(std::unique_ptr<Command> command, const SlotTrouble& trouble);
  void OnRenewedAlone(StoreRequest renewal, bool asked, BootTime sent, const redisReply* reply);
  void SendBehindOthers(StoreRequest renewal);
  // Of a listing: what is on the move is not shown.
  void SkipSlot(std::unique_ptr<Command> command);
  void Refuse(const Command& command, const std::string& why);
  void OnTick();
  void ReportMaxLease();
  void OpenMore();

  Cluster& cluster_;
  const Clock& clock_;
  const absl::Duration max_lease_;
  Node node_;
  // Parts of node_.
  Connection& connection_;
  Responder& responder_;
  const KeyLayout& layout_;
  const ScriptSet& scripts_;

  ShardRegistry* registry_ = nullptr;
  absl::Duration greatest_max_lease_;
  NodePast past_;
  MigrationWatch migrations_;
  SlotGate gate_;
  UvTimer tick_timer_;
  UvTimer open_timer_;
  int ticks_ = 0;
  std::string open_slot_sha_;  // empty: the server does not know the script
  std::deque<int> to_open_;
};

}  // namespace holdfast::redis
