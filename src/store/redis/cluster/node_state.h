// SPDX-License-Identifier: Apache-2.0
//
// What this daemon knows about one primary of a cluster: its slots, its migrations, and since when
// it has lost no data. ClusterRecovery decides the slots' grace periods from these facts, and
// NodeMonitor collects them. Nothing here does I/O.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "src/base/clock.h"
#include "src/store/redis/cluster/slot_map.h"
#include "src/store/redis/net/server_info.h"
#include "src/store/redis/protocol/hash_slot.h"

namespace holdfast::redis {

class Shard;

// Tracks when a server last lost data by a restart, a promotion or a flush. Redis does not report
// that time, so daemons keep it for each other in a key on the server, the node's record
// (meet.lua). An incarnation is one lifetime of a primary's data: a restart or a promotion begins a
// new one.
class NodeHistory {
 public:
  // Identifies the server behind a new connection. Until OnRecord(), a new incarnation counts as
  // having lost data just now.
  void OnHandshake(const ServerInfo& server, BootTime now);
  // The result of meet.lua. `unregistered`: a daemon of an older release may be running, which does
  // not enter itself in the shards' registries (shard.h). `clock_step`: how far the server's clock
  // has stepped forward lately, which `intact_for` may include.
  void OnRecord(absl::Duration intact_for, absl::Duration clock_step, std::string losses,
                bool unregistered, BootTime now);
  // The count of INFO calls in the server's statistics. It falls only by CONFIG RESETSTAT, which
  // can hide a flush. Pass each count in the order of the responses, and a record's before
  // OnRecord().
  void OnInfoCalls(uint64_t calls, BootTime now);
  // The server has responded to a request that was sent at `sent`.
  void OnResponse(BootTime sent) { seen_ = {run_id_, sent}; }
  // `former` is the history of the same node at another address.
  void Follow(const NodeHistory& former) { seen_ = former.seen_; }
  // hidden_loss.lua, the check for a server that hides its ids, could not run. That counts as a
  // loss.
  void OnUnverified(BootTime now) { intact_since_ = unverified_at_ = now; }

  // Whether `server`, from INFO replication, is still this incarnation and a primary.
  bool IsSame(const ServerInfo& server) const;

  const std::string& incarnation() const { return incarnation_; }
  // The server's flush statistics (losses.lua); empty: not known.
  const std::string& losses() const { return losses_; }
  // If the server counts fewer INFO calls, its statistics were reset since the last OnRecord().
  uint64_t least_info_calls() const {
    return reset_since_record_ ? std::numeric_limits<uint64_t>::max() : info_calls_;
  }
  // When this daemon last noticed a reset of the statistics.
  BootTime reset_at() const { return reset_at_; }
  BootTime intact_since() const { return intact_since_; }
  bool hides_an_id() const { return hides_an_id_; }
  bool was_promoted() const { return promoted_; }
  // Whether the server dates its restart before the last response of its previous process. Then its
  // clock has stepped forward since it started, and stored grace periods may have ended early.
  bool misdates_restart() const { return misdates_restart_; }
  // Whether it may have lost data after `time`, which is before the first handshake. Promotions and
  // flushes have no date, so each counts. So does every reconnect, if it hides an id.
  bool MayHaveLostDataSince(BootTime time) const;
  // Whether the record was read on this server, and shows only daemons with shard registries.
  bool all_daemons_register() const { return !losses_.empty() && !unregistered_; }

 private:
  struct Response {
    std::string run_id;
    BootTime sent;
  };

  std::optional<Response> seen_;  // the latest
  std::optional<BootTime> restarted_after_;
  bool misdates_restart_ = false;
  std::string run_id_;
  std::string incarnation_;
  bool hides_an_id_ = false;
  bool promoted_ = false;
  bool unregistered_ = false;
  std::string losses_;
  uint64_t info_calls_ = 0;
  bool reset_since_record_ = false;
  BootTime reset_at_;
  std::optional<BootTime> started_by_;
  BootTime intact_since_;
  BootTime unverified_at_;
  uint32_t versions_ = 0;  // how many incarnations and data losses this daemon has seen
};

// What operators do to a node's slots, which the slot map does not show: slots that are open for a
// migration, keys that were migrated away or flushed, and slots that were assigned without data.
struct SlotActivity {
  std::vector<Migration> migrations = {};
  // Call counts from the node's command statistics, which begin with its process.
  uint64_t migrate_calls = 0;
  uint64_t addslots_calls = 0;
  uint64_t flush_calls = 0;
  // CONFIG RESETSTAT has run. Another one can restore all these counts, so only the node's record
  // reliably shows a flush.
  bool was_reset = false;
  // Unset: the server does not count subcommands.
  std::optional<uint64_t> setslot_calls = std::nullopt;
  BootTime asked_at = {};  // when the poll was sent; BootTime(): never
};

struct NodeState {
  NodeState(NodePlace at, std::string described)
      : place(std::move(at)), description(std::move(described)) {}

  // Whether this daemon knows of a time when the node had no slots' data, and it has lost nothing
  // since. Its start is then no reason for a grace period.
  bool is_fresh() const {
    return unused_at.has_value() && !history.MayHaveLostDataSince(*unused_at);
  }
  bool is_out_of_service() const { return was_tried && !up; }

  const NodePlace place;
  const std::string description;  // for the log
  bool up = false;
  bool was_tried = false;  // the first attempt to connect is over
  bool joined = false;     // its id first appeared while the store was up
  bool dropped = false;    // from the topology; it is about to be deleted
  // When it had no slot yet, and was the target of no migration. Unset: not known.
  std::optional<BootTime> unused_at;
  NodeHistory history;
  SlotActivity activity;

  // By the latest slot map.
  size_t slots = 0;  // how many the node has
  uint64_t slots_digest = 0;
  int anchor = kNoSlot;    // the slot that holds its shard's marker and registry (topology.h)
  Shard* shard = nullptr;  // the shard whose primary it is, or last was

  BootTime moved_at;           // when one of its slots last arrived or was migrating
  BootTime gave_slot_at;       // when this daemon last saw one of them go to another node
  BootTime grace_until;        // when the last known grace period of its slots ends
  BootTime slots_grace_until;  // the same, without this daemon's wait for the shard to admit it
};

}  // namespace holdfast::redis
