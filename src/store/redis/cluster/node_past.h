// SPDX-License-Identifier: Apache-2.0
//
// What a server of a cluster has been: who it is, and since when it has lost no data, be it by a
// restart, a promotion or a flush. A server does not tell that, so daemons remember it for each
// other in a record of its own (meet.lua).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "src/base/clock.h"
#include "src/store/redis/failover/handshake.h"
#include "src/store/redis/net/connection.h"
#include "src/store/redis/net/server_info.h"
#include "src/store/redis/protocol/key_layout.h"
#include "src/store/redis/scripting/script_set.h"

namespace holdfast::redis {

class NodePast {
 public:
  using Done = std::function<void(absl::Status)>;

  // Everything outlives it.
  NodePast(Connection* connection, const ScriptSet& scripts, const KeyLayout& layout,
           const Clock& clock, LogFunction log)
      : connection_(*connection),
        scripts_(scripts),
        layout_(layout),
        clock_(clock),
        log_(std::move(log)) {}

  // On a new connection, and again and again. The record is in `slot`, which the server has;
  // kNoSlot: it has none yet. `done` is not called when the connection breaks; a failure says why
  // the server cannot be used.
  void Meet(const Handshake& handshake, bool replica_may_lag, int slot, Done done);
  void MeetAgain(int slot, Done done);
  // The periodic MeetAgain(). It costs the server less, but later commands may overtake it.
  void KeepRecord(int slot);

  // The server has granted a lock in that slot.
  void NoteGrant(int slot, int64_t token) {
    if (token > last_grant_.token) last_grant_ = {slot, token};
  }

  // Whether it still is what it was, by its own INFO.
  bool IsSame(const ServerInfo& server) const;

  const std::string& incarnation() const { return incarnation_; }
  const std::string& losses() const { return losses_; }
  absl::Duration WholeFor() const { return clock_.Now() - whole_since_; }
  BootTime whole_since() const { return whole_since_; }
  bool hides_an_id() const { return hides_an_id_; }
  // How often it has become another, or has lost data.
  uint32_t lives() const { return lives_; }
  // The greatest --max-lease among the daemons, as the record last showed it.
  absl::Duration max_lease() const { return max_lease_; }
  // Reads only that value, which costs less than MeetAgain.
  void ReadMaxLease(int slot, std::function<void()> done);
  // Whether the record was read on this server, and shows no daemon of a release without shard
  // registries.
  bool all_daemons_register() const { return !losses_.empty() && !unregistered_; }
  bool was_replica() const { return promoted_; }

 private:
  struct Grant {
    int slot = kNoSlot;
    int64_t token = 0;
  };

  std::vector<std::string> MeetArguments(int slot, const Handshake::Evidence& evidence = {},
                                         bool lacks_grant = false) const;
  void Send(const std::vector<std::string>& arguments, std::function<void(const redisReply&)> then);
  void MeetHidden(int slot, const Handshake::Evidence& evidence, bool lacks_grant, Done done);
  void Learn(const redisReply& reply, const Done& done);

  Connection& connection_;
  const ScriptSet& scripts_;
  const KeyLayout& layout_;
  const Clock& clock_;
  const LogFunction log_;
  std::string run_id_;
  std::string incarnation_;
  bool hides_an_id_ = false;
  bool promoted_ = false;
  bool unregistered_ = false;
  std::string losses_;  // empty: not known
  BootTime whole_since_;
  BootTime unverified_at_;  // when hidden_loss.lua last could not run, which counts as a loss
  std::optional<BootTime> met_at_;
  Grant last_grant_;
  uint32_t lives_ = 0;
  absl::Duration max_lease_;
};

}  // namespace holdfast::redis
