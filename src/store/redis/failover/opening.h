// SPDX-License-Identifier: Apache-2.0
//
// What is settled with a server before it is used: who it is (a replica is
// refused), that nothing of the connection before is still carried out, that it
// knows our scripts, and what its data's marker says about grace.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "src/base/clock.h"
#include "src/store/redis/failover/clock_watch.h"
#include "src/store/redis/failover/standing.h"
#include "src/store/redis/net/connection.h"
#include "src/store/redis/net/log.h"
#include "src/store/redis/net/server_info.h"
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
  };
  // A failure's message says why the server cannot be used; the caller breaks the connection.
  using Done = std::function<void(absl::StatusOr<Outcome>)>;
  // For a node of a cluster, whose data has a marker for each slot: called with who the server is
  // in place of a look at the one marker. It is to answer as Done.
  using Meet = std::function<void(const ServerInfo& server, const Done& done)>;
  void set_meet(Meet meet) { meet_ = std::move(meet); }

  // Everything outlives the Opening. `no_grace` holds for the first success only. `life`: this one
  // of the daemon; `server_clock`: as the server before had it.
  Opening(Connection* connection, const KeyLayout& layout, ScriptSet* scripts, bool no_grace,
          std::function<uint64_t()> random, const Clock& clock, const std::string& life,
          const ClockWatch& server_clock, LogFunction log);

  // On a new connection. `done` is not called when the connection breaks.
  void Begin(const Done& done);

  // On the same connection, after a script met data of another incarnation.
  void Again(const Done& done);

  // A connection that was in use is over. What was granted on it may be held for a lease from now
  // on, and the next server may be another one.
  void NoteLeft() { left_at_ = clock_.Now(); }
  // Was granted: no later one will be smaller, whatever the next server knows.
  void NoteToken(int64_t token) { token_ = std::max(token_, token); }
  int64_t token() const { return token_; }
  // Of the server in use; empty if it hides it.
  const std::string& run_id() const { return old_run_id_; }
  // The greatest --max-lease among the daemons, as the store last reported it. If the store loses
  // its data, the grace period lasts at least that long.
  void NoteMaxLease(absl::Duration greatest) { max_lease_ = greatest; }

 private:
  void AskWho(const std::function<void()>& then);
  void Prepare(const Done& done);
  void Open(const Done& done);
  void Judge(const redisReply& reply, BootTime sent, const Done& done);
  // It is in use from now on. Answers whether the one before was the same.
  bool NoteUsed();

  Connection* const connection_;
  const KeyLayout& layout_;
  ScriptSet* const scripts_;
  const std::function<uint64_t()> random_;
  const Clock& clock_;
  const std::string& life_;
  const ClockWatch& server_clock_;
  const LogFunction log_;
  bool no_grace_;
  Meet meet_;

  // Behind a DNS name or a proxy, the former primary listed the server under this address.
  std::string own_address_;
  ServerInfo server_;
  std::string refused_;  // why it does not let us ask or load scripts; "": it does
  std::string incarnation_;
  int64_t client_id_ = 0;      // of this connection; 0: unknown
  int64_t old_client_id_ = 0;  // of the last connection that was used, at run `old_run_id_`
  std::string old_run_id_;
  std::string before_;  // the incarnation of the last success,
  std::string marker_;  // and its marker
  BootTime left_at_;
  int64_t token_ = 0;
  absl::Duration max_lease_;
};

}  // namespace holdfast::redis
