// SPDX-License-Identifier: Apache-2.0
//
// Grants and renewals that count only once enough replicas have them (--replication=acked:N), and
// once the server has said that it is still the primary that it was: it keeps the connections of
// its clients when it is made a replica, and a primary again with other data. Their answers wait
// here for those of a WAIT and an INFO behind the calls that wrote: one of each for all that a turn
// of the loop has sent. What came before such an answer is covered by it, since a server answers in
// order.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "src/base/store_types.h"
#include "src/store/redis/net/connection.h"

namespace holdfast::redis {

class Acknowledgements {
 public:
  using Tell = std::function<void(uint64_t id, decltype(StoreReply::result) result)>;

  // `replicas`: how many must have it. `connection` outlives it.
  Acknowledgements(size_t replicas, Connection* connection, Tell tell)
      : replicas_(replicas), connection_(*connection), tell_(std::move(tell)) {}

  // The server's data has this replication id as long as it stays the primary. Empty: it has no
  // replicas, so nobody asks.
  void ExpectSame(std::string repl_id) {
    owed_ = owed_ || (repl_id_.empty() && !repl_id.empty());  // for what is on its way
    repl_id_ = std::move(repl_id);
  }

  // A call that writes was appended to the connection's output.
  void NoteWrite() { owed_ = waits(); }
  // Appends the questions for what was written since the last ones. Before the output is flushed.
  void Ask();
  // Whether the answer waits; then `tell` gets it, or a refusal in its place.
  bool Hold(uint64_t id, const decltype(StoreReply::result)& result);
  // Nobody will say any more what became of those that wait.
  void Fail(const StoreFailure& why);

 private:
  bool waits() const { return replicas_ > 0 || !repl_id_.empty(); }
  void OnWaited(const redisReply& reply);
  void OnSaidWho(const redisReply& reply);
  void TellAll();

  const size_t replicas_;
  Connection& connection_;
  const Tell tell_;
  std::string repl_id_;
  bool owed_ = false;  // something was written since the last question
  std::vector<std::pair<uint64_t, decltype(StoreReply::result)>> held_;
};

}  // namespace holdfast::redis
