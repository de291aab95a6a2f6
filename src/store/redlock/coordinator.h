// SPDX-License-Identifier: Apache-2.0
//
// The services that the Redlock store (redlock.h) gives its parts: responses and events for the
// engine, ids, timeouts for rounds, and the order of each key's requests. A round is one request
// sent to all servers, and a server's response to it is a vote.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "src/store/redlock/member.h"
#include "src/store/redlock/votes.h"

namespace holdfast::redlock {

using Members = std::vector<std::unique_ptr<Member>>;

// How long the other servers have once a quorum has responded without deciding the round. They are
// about equally far away, so this is ample for a working server, and short for the client.
inline constexpr absl::Duration kSlowServerTimeout = absl::Milliseconds(100);

class Coordinator {
 public:
  virtual ~Coordinator() = default;
  // To the store's listener.
  virtual void Answer(uint64_t id, Result result) = 0;
  virtual void Emit(StoreEvent event) = 0;

  // Ids of rounds increase, across all parts.
  virtual uint64_t NewId() = 0;
  // A new op id, for a request that has none.
  virtual std::string NewOp() = 0;
  // A round is undecided. Once a quorum has given meaningful responses, the others get a short
  // time; then the round is closed.
  virtual void WaitForRest(uint64_t id, const Votes& votes) = 0;

  // Between OnAcquireBegun() and OnAcquireDecided(), some other requests for the key wait
  // (key_backlog.h). Proceed() starts those that may go on.
  virtual void OnAcquireBegun(const AcquireOp& op) = 0;
  virtual void OnAcquireDecided(const AcquireOp& op, const Result& result) = 0;
  virtual void Proceed() = 0;
  // A random pause before a split vote is tried again.
  virtual absl::Duration Pause() const = 0;
};

}  // namespace holdfast::redlock
