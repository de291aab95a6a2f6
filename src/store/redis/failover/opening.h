// SPDX-License-Identifier: Apache-2.0
//
// Compares the data's marker with the server behind a connection, and opens a grace period if they
// differ (open.lua).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "src/base/clock.h"
#include "src/store/redis/failover/handshake.h"
#include "src/store/redis/failover/server_clock.h"
#include "src/store/redis/failover/standing.h"
#include "src/store/redis/net/connection.h"
#include "src/store/redis/protocol/key_layout.h"
#include "src/store/redis/scripting/script_set.h"

namespace holdfast::redis {

class Opening {
 public:
  struct Outcome {
    std::string marker;        // what every writing script carries
    bool forgot = false;       // the data may lack what this life of the daemon was granted before
    absl::Duration grace;      // what remains of it; 0: none
    std::string why;           // of the grace, or of there being none
    bool same_server = false;  // as the time before
    std::string repl_id;    // of the server's data; another one: it was not the primary for a while
    bool early = false;     // the grace may end early
    BootTime dated;         // what was done before is in the data
    Standing::Entry entry;  // of this daemon, which stands there now
    BootTime sent;
    int64_t server_ms = 0;  // the server's clock
  };
  // A failure's message says why the server cannot be used; the caller breaks the connection.
  using Done = std::function<void(absl::StatusOr<Outcome>, const redisReply&)>;

  // Everything outlives the Opening. `no_grace` holds for the first success only. `life`: this one
  // of the daemon; `server_clock`: as the server before had it.
  Opening(Connection* connection, Handshake* handshake, const KeyLayout& layout,
          const ScriptSet& scripts, bool no_grace, const Clock& clock, const std::string& life,
          const ServerClock& server_clock);

  // What the daemon knows that the server may not.
  struct Past {
    int64_t token = 0;  // the greatest that it has seen; no later one will be smaller
    std::optional<int64_t> epoch = std::nullopt;  // the sentinels' configuration epoch
    bool replica_may_lag = false;                 // as in Acknowledgements
    BootTime held_until = {};                     // by any grant or renewal
    int64_t reset = 0;                            // Registration::reset()
  };
  // After a handshake. `done` is not called when the connection breaks.
  void Open(const Past& past, const Done& done);

  // The daemon's entry was written by a call that was sent at `sent`.
  void NoteWritten(BootTime sent) { written_at_ = sent; }
  // The greatest --max-lease among the daemons, as the store last reported it. If the store loses
  // its data, the grace period lasts at least that long.
  void NoteMaxLease(absl::Duration greatest) { max_lease_ = greatest; }

 private:
  absl::StatusOr<Outcome> Judge(const redisReply& reply, BootTime sent);

  Connection* const connection_;
  Handshake& handshake_;
  const KeyLayout& layout_;
  const ScriptSet& scripts_;
  const Clock& clock_;
  const std::string& life_;
  const ServerClock& server_clock_;
  bool no_grace_;

  std::string marker_;  // of the last success
  BootTime written_at_;
  absl::Duration max_lease_;
};

}  // namespace holdfast::redis
