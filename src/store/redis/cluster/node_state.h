// SPDX-License-Identifier: Apache-2.0
//
// What this daemon knows about one primary of a cluster: its slots, its migrations, and since when
// it has lost no data. It is part of ClusterRecovery's state, and does no I/O.
#pragma once

#include <cstdint>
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

// Which incarnation a server is, and when it last lost data by a restart, a promotion or a flush.
// Redis does not report that time, so daemons keep it for each other in the node's record
// (meet.lua).
class NodeHistory {
 public:
  // The server behind a new connection. Until OnRecord(), a new incarnation has only just lost
  // data.
  void OnHandshake(const ServerInfo& server, BootTime now);
  // The result of meet.lua. `unregistered`: a daemon of a release without shard registries may run.
  void OnRecord(absl::Duration intact_for, std::string losses, bool unregistered, BootTime now);
  // hidden_loss.lua could not run, which counts as a loss.
  void OnUnverified(BootTime now) { intact_since_ = unverified_at_ = now; }

  // Whether `server`, from INFO replication, is still this incarnation and a primary.
  bool IsSame(const ServerInfo& server) const;

  const std::string& incarnation() const { return incarnation_; }
  // The server's flush statistics (losses.lua); empty: not known.
  const std::string& losses() const { return losses_; }
  BootTime intact_since() const { return intact_since_; }
  bool hides_an_id() const { return hides_an_id_; }
  bool was_promoted() const { return promoted_; }
  // Whether it has changed its incarnation or lost data since this daemon first saw it.
  bool has_changed() const { return versions_ > 1; }
  // Whether the record was read on this server, and shows only daemons with shard registries.
  bool all_daemons_register() const { return !losses_.empty() && !unregistered_; }

 private:
  std::string run_id_;
  std::string incarnation_;
  bool hides_an_id_ = false;
  bool promoted_ = false;
  bool unregistered_ = false;
  std::string losses_;
  BootTime intact_since_;
  BootTime unverified_at_;
  uint32_t versions_ = 0;
};

// What operators do to a node's slots, which the slot map does not show: slots that are open for a
// migration, keys that were migrated away or flushed, and slots that were assigned without data.
struct SlotActivity {
  std::vector<Migration> migrations = {};
  // By the node's statistics, which begin with its process.
  uint64_t migrate_calls = 0;
  uint64_t addslots_calls = 0;
  uint64_t flush_calls = 0;
  std::optional<uint64_t> setslot_calls = std::nullopt;  // unset: they do not count subcommands
  BootTime asked_at = {};                                // BootTime(): never
};

struct NodeState {
  NodeState(NodePlace at, std::string described)
      : place(std::move(at)), description(std::move(described)) {}

  // It got its first slots after this daemon had started, and has not changed since. So it cannot
  // have lost any of their data.
  bool is_fresh() const { return joined && !history.was_promoted() && !history.has_changed(); }
  bool is_out_of_service() const { return was_tried && !up; }

  const NodePlace place;
  const std::string description;  // for the log
  bool up = false;
  bool was_tried = false;  // the first attempt to connect is over
  bool joined = false;     // it was not in the first slot map
  bool dropped = false;    // from the topology; it is about to be deleted
  NodeHistory history;
  SlotActivity activity;

  // By the latest slot map.
  size_t slots = 0;  // how many it has
  uint64_t slots_digest = 0;
  int anchor = kNoSlot;
  Shard* shard = nullptr;  // that it leads or last led

  BootTime moved_at;      // when one of its slots last arrived or was migrating
  BootTime gave_slot_at;  // when this daemon last saw one of them go to another node
  BootTime grace_until;   // the latest of its slots, as far as is known
};

}  // namespace holdfast::redis
