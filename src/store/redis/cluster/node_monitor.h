// SPDX-License-Identifier: Apache-2.0
//
// Polls one primary of a cluster for signs of lost data, and keeps its NodeState (node_state.h) up
// to date. On each new connection, and then periodically, it reads
//  * the server's role;
//  * the node's record, in which daemons note for each other since when the server has lost no data
//    (meet.lua);
//  * the SlotActivity: migrations, flushes and slot assignments;
//  * while a replica is silent, whether the server still reaches the other primaries.
//
// Everything happens on the loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redis/cluster/node_state.h"
#include "src/store/redis/node/node.h"

namespace holdfast::redis {

class ClusterStore;

class NodeMonitor {
 public:
  using Then = std::function<void()>;

  // Everything outlives it.
  NodeMonitor(const RedisStoreOptions& options, NodeState* state, Node* node, uv_loop_t* loop,
              ClusterStore* cluster);

  // After each handshake. `then` is called once the state is known. It is not called if the server
  // cannot be used, which breaks the connection.
  void Start(const Then& then);
  void Stop();

  // Reads and rewrites the node's record in `slot`, which the server has. `then` is as for Start().
  void ReadRecord(int slot, const Then& then);
  // Does the same in the node's first slot, and ignores errors.
  void RefreshRecord();
  // Reads the SlotActivity. `then` is called once a poll that began no earlier than this call has
  // ended, and not at all if the connection breaks. A node that refuses the commands counts as
  // having no migration. If its statistics were reset, a poll also reads its record.
  void PollActivity(Then then = nullptr);

  // The server has granted a lock in that slot. If a server that hides its ids later lacks this
  // token, it has lost data.
  void NoteGrant(int slot, int64_t token) {
    if (token > last_grant_.token) last_grant_ = {slot, token};
  }

 private:
  struct Grant {
    int slot = kNoSlot;
    int64_t token = 0;
  };

  void OnTick();
  // Their greatest max lease, and whether one is of a release without a ledger.
  void ReadOtherDaemons();
  void ReportMaxLease();
  // ReadRecord() for a server that hides its run id or replication id.
  void ReadHiddenRecord(int slot, const Then& then);
  std::vector<std::string> RecordArguments(int slot, const Handshake::Evidence& evidence = {},
                                           bool lacks_grant = false) const;
  void CallMeet(const std::vector<std::string>& arguments,
                std::function<void(const redisReply&)> on_reply);
  // So that an idle daemon knows the clock from before a step too.
  void ObserveClock(const redisReply* reply, BootTime sent);
  // With a null `then`, errors are ignored.
  void OnRecord(int slot, const redisReply& reply, const Then& then);
  bool HasResponded(absl::string_view command, const redisReply* reply);
  void BeginPoll();
  void OnStatistics(absl::string_view statistics, BootTime asked_at);
  void OnContacts(const Contacts& contacts, BootTime asked_at);
  void EndPoll(SlotActivity activity);

  NodeState& state_;
  Node& node_;
  Connection& connection_;
  ClusterStore& cluster_;
  const Clock& clock_;
  const absl::Duration own_max_lease_;
  UvTimer timer_;
  int ticks_ = 0;

  std::optional<BootTime> record_read_at_;
  int record_slot_ = kNoSlot;  // the node's first slot, when its record was last written
  Grant last_grant_;
  absl::Duration max_lease_;  // the greatest among the daemons, as the record last showed it
  absl::Duration reported_max_lease_;

  size_t replicas_ = 0;
  bool misses_replica_ = false;
  bool connection_is_new_ = true;
  bool polling_ = false;
  bool poll_again_ = false;
  std::vector<Then> after_this_poll_;
  std::vector<Then> after_next_poll_;
};

}  // namespace holdfast::redis
