// SPDX-License-Identifier: Apache-2.0
//
// The store of one server, as one of a cluster's: what it does is what RedisStore does, with a
// marker for each hash slot, and for those slots only that the server has. The others' requests it
// gives back to the cluster.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redis/cluster/node_past.h"
#include "src/store/redis/cluster/slot_gate.h"
#include "src/store/redis/cluster/slot_map.h"
#include "src/store/redis/node/redis_store_impl.h"

namespace holdfast::redis {

class NodeStore final : public RedisStore, private SlotGate::Host {
 public:
  // What a slot's grace depends on beside the server itself (scripts/open_slot.lua).
  struct SlotPast {
    absl::Duration node_whole_for;          // the server has lost no data that the slot had
    absl::Duration whole_for;               // nor has any other of the cluster
    std::optional<absl::Duration> left;     // since a server was lost that had the slot before
    std::optional<absl::Duration> seen;     // since this daemon last saw its marker somewhere
    std::optional<absl::Duration> vouched;  // since the operator vouched that nobody holds
    int64_t token = 0;                      // the greatest that this daemon has seen
    absl::Duration max_lease;               // the greatest among the daemons
  };

  class Cluster {
   public:
    virtual ~Cluster() = default;
    virtual SlotPast PastOf(int slot, const NodeStore& node) const = 0;
    // A slot that the server has; kNoSlot: none is known.
    virtual int AnySlotOf(const NodeStore& node) const = 0;
    // Comes before any answer about the slot. Answers whether its data may lack what was there.
    virtual bool OnSlotOpened(const NodeStore& node, int slot, const std::string& marker,
                              absl::Duration grace, const std::string& why) = 0;
    // A call about the slot was carried out. `marked`: only since its marker was the known one.
    virtual void OnAnswerOf(int slot, bool marked) = 0;
    // The server says where the slot is. HandOver() follows.
    virtual void OnElsewhere(int slot, const RedisAddress& address) = 0;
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
  NodeStore(RedisStoreOptions options, RedisUrl url, uv_loop_t* loop, Cluster* cluster);
  ~NodeStore() override;

  void Stop() override;

  // The slot is another's. The cluster's HandOver() follows, maybe at once.
  void Leave(int slot) { gate_.Leave(slot); }
  // Each slot is opened again before its next use.
  void CloseSlots() { gate_.CloseAll(); }
  // Opens the slot soon, if it is in use, before anybody asks for it. So its marker names this
  // server, and what others lose later does not matter to it.
  void LookAfter(int slot);
  // A renewal that touches nothing but the lock. `asked`: the server is the slot's next.
  void RenewAlone(StoreRequest renewal, bool asked);

  // Waiters of this daemon stand in lines of the slot, which has come from another server.
  void TakeOverLines(int slot, const std::string& life);
  void OnLookedFor(Result result) { Answer(0, std::move(result)); }
  using RedisStore::HearFromElsewhere;

  const NodePast& past() const { return past_; }

 private:
  void Send(std::unique_ptr<Command> command) override;
  void Encode(const Command& command, absl::string_view head, absl::string_view script,
              RespWriter* out) override;
  Pipeline::Verdict OnAnswer(std::unique_ptr<Command> command, const redisReply& reply) override;
  void OnDisconnected(const std::string& why) override;
  void OnHeard(const HeardNews& heard) override { cluster_.OnHeard(*this, heard); }

  void Carry(std::unique_ptr<Command> command) override { RedisStore::Send(std::move(command)); }
  void OpenSlot(int slot) override;
  void HandOver(int slot, SlotGate::Commands commands) override;
  void GiveUp(SlotGate::Commands commands, SlotGate::Why why) override;

  void Meet(const ServerInfo& server, const Opening::Done& done);
  void OnMarker(int slot, const redisReply& reply);
  void OnNotOpened(int slot, const redisReply& reply);
  void NotCarriedOut(std::unique_ptr<Command> command, const SlotTrouble& trouble);
  void OnRenewedAlone(StoreRequest renewal, bool asked, const redisReply* reply);
  void SendBehindOthers(StoreRequest renewal);
  // Of a listing: what is on the move is not shown.
  void SkipSlot(std::unique_ptr<Command> command);
  void Refuse(const Command& command, const std::string& why);
  void OnTick();
  void ReportMaxLease();
  void OpenMore();

  Cluster& cluster_;
  NodePast past_;
  SlotGate gate_;
  UvTimer tick_timer_;
  UvTimer open_timer_;
  int ticks_ = 0;
  std::string open_slot_sha_;  // empty: the server does not know the script
  std::deque<int> to_open_;
};

}  // namespace holdfast::redis
