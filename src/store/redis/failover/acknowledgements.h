// SPDX-License-Identifier: Apache-2.0
//
// Grants and renewals that count only once enough replicas have them (--replication=acked:N), and
// once the server has said that it is still the primary that it was: it keeps the connections of
// its clients when it is made a replica, and a primary again with other data. Their answers wait
// here for those of a WAIT and an INFO behind the calls that wrote: one of each for all that a turn
// of the loop has sent. What came before such an answer is covered by it, since a server answers in
// order.
//
// WAIT blocks the connection, so it is short. If it times out, grants fail. Renewals go on waiting
// until INFO shows that the replicas have reached their offset.
//
// Behind a proxy that hides the replication id a failover cannot be seen. Grants and renewals then
// wait for all replicas that the server reports, so that none is lost in it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/store/redis/net/connection.h"
#include "src/store/redis/net/log.h"
#include "src/store/redis/net/server_info.h"

namespace holdfast::redis {

class Acknowledgements {
 public:
  using Tell = std::function<void(uint64_t id, decltype(StoreReply::result) result)>;

  // `replicas`: how many must have it. `connection` and `clock` outlive it.
  Acknowledgements(size_t replicas, Connection* connection, const Clock& clock, LogFunction log,
                   Tell tell)
      : configured_(replicas),
        connection_(*connection),
        clock_(clock),
        log_(std::move(log)),
        tell_(std::move(tell)) {}

  // After each handshake. `wait_error`: the server's response to WAIT, if that was an error.
  void OnServer(const ServerInfo& server, const std::string& wait_error);

  // The server's data has this replication id as long as it stays the primary. Empty: it has no
  // replicas, so nobody asks.
  void ExpectSame(std::string repl_id) {
    owed_ = owed_ || (repl_id_.empty() && !repl_id.empty());  // for what is on its way
    repl_id_ = std::move(repl_id);
  }

  // A call that writes was appended to the connection's output.
  void NoteWrite() { owed_ = waits() || hides_failover_; }
  // Appends the questions for what was written since the last ones. Before the output is flushed.
  void Ask();
  // Whether the answer waits; then `tell` gets it, or a refusal in its place.
  bool Hold(uint64_t id, const decltype(StoreReply::result)& result);
  // Nobody will say any more what became of those that wait.
  void Fail(const StoreFailure& why);

  // Of a server that hides its failovers: a replica that it once reported may lack a grant.
  bool replica_may_lag() const { return replica_may_lag_; }

 private:
  using Results = std::vector<std::pair<uint64_t, decltype(StoreReply::result)>>;
  struct Unreplicated {
    int64_t offset;
    BootTime since;
    Results renewals;
  };

  size_t required() const { return std::max(configured_, wait_error_.empty() ? reported_ : 0); }
  bool waits() const { return required() > 0 || !repl_id_.empty(); }
  void NoteReported(size_t replicas);
  void OnCounted(const redisReply& reply);
  void OnWaited(const redisReply& reply, size_t required);
  void OnSaidWho(const redisReply& reply);
  void AwaitOffset(const ServerInfo& server);
  StoreFailure Shortfall(size_t required) const;
  Results TakeAll();
  void TellAll();

  const size_t configured_;
  Connection& connection_;
  const Clock& clock_;
  const LogFunction log_;
  const Tell tell_;
  std::string repl_id_;
  bool hides_failover_ = false;
  size_t reported_ = 0;  // replicas of a server that hides its failovers
  size_t most_reported_ = 0;
  bool replica_may_lag_ = false;
  size_t waits_in_flight_ = 0;
  bool lagging_ = false;     // the last WAIT timed out
  size_t acknowledged_ = 0;  // by the last WAIT
  BootTime counted_at_;
  std::string wait_error_;
  bool owed_ = false;  // something was written since the last question
  Results held_;
  std::deque<Unreplicated> unreplicated_;
};

}  // namespace holdfast::redis
