// SPDX-License-Identifier: Apache-2.0
//
// Withholds grants and renewals from the engine until the server has confirmed two things, without
// which a client could rely on a write that a failover drops:
//  * Enough replicas have the write (--replication=acked:N).
//  * The server is still the same primary. It keeps its connections when it is made a replica, and
//    then a primary again with other data.
//
// So the writes of a loop iteration are followed by a WAIT if replicas are required, and by an INFO
// if the server has replicas. A server responds in order, so their responses cover all earlier
// writes.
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
  using Deliver = std::function<void(uint64_t id, decltype(StoreReply::result) result)>;

  // `replicas`: how many must have a write. `connection` and `clock` outlive this object.
  Acknowledgements(size_t replicas, Connection* connection, const Clock& clock, LogFunction log,
                   Deliver deliver)
      : configured_(replicas),
        connection_(*connection),
        clock_(clock),
        log_(std::move(log)),
        deliver_(std::move(deliver)) {}

  // After each handshake. `wait_error`: the server's response to WAIT, if that was an error.
  void OnServer(const ServerInfo& server, const std::string& wait_error);

  // Sets the replication id that the server must still report after a write. Empty: the server has
  // no replicas, so it is not checked.
  void ExpectSame(std::string repl_id) {
    owed_ = owed_ || (repl_id_.empty() && !repl_id.empty());  // for the writes in flight
    repl_id_ = std::move(repl_id);
  }

  // A call that writes was appended to the connection's output.
  void NoteWrite() { owed_ = waits() || hides_failover_; }
  // Appends the WAIT and INFO for the writes since the last ones. Called before the output is
  // flushed.
  void Ask();
  // Returns whether the result has to wait. `deliver` then gets it later, or a refusal in its
  // place.
  bool Hold(uint64_t id, const decltype(StoreReply::result)& result);
  // Fails all results that wait, because they can no longer be confirmed.
  void Fail(const StoreFailure& why);

  // For a server that hides its failovers: whether a replica that it once reported may lack a
  // grant.
  bool replica_may_lag() const { return replica_may_lag_; }

 private:
  using Results = std::vector<std::pair<uint64_t, decltype(StoreReply::result)>>;
  // Renewals whose WAIT has timed out. They count once enough replicas have reached `offset`.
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
  void OnIdentity(const redisReply& reply);
  void AwaitOffset(const ServerInfo& server);
  StoreFailure Shortfall(size_t required) const;
  Results TakeAll();
  void DeliverAll();

  const size_t configured_;
  Connection& connection_;
  const Clock& clock_;
  const LogFunction log_;
  const Deliver deliver_;
  std::string repl_id_;
  bool hides_failover_ = false;
  size_t reported_ = 0;  // how many replicas a server that hides its failovers reports
  size_t most_reported_ = 0;
  bool replica_may_lag_ = false;
  size_t waits_in_flight_ = 0;
  bool lagging_ = false;     // the last WAIT timed out
  size_t acknowledged_ = 0;  // by the last WAIT
  BootTime counted_at_;
  std::string wait_error_;
  bool owed_ = false;  // there are writes that no WAIT or INFO covers yet
  Results held_;       // the results that wait for confirmation
  std::deque<Unreplicated> unreplicated_;
};

}  // namespace holdfast::redis
