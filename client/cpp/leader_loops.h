// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "client/cpp/lock_state.h"
#include "holdfast/lock.h"

namespace holdfast::client {

// Runs a client's leader loops, with the work of one term at a time for each election. Thread-safe.
class LeaderLoops {
 public:
  // Waits for a scoped leadership, and fails at the first outage.
  using Campaign = std::function<absl::StatusOr<std::shared_ptr<LockState>>()>;

  explicit LeaderLoops(std::stop_token closed) : closed_(std::move(closed)) {}

  // Implements LockClient::Lead.
  absl::Status Run(const std::string& election, const Campaign& campaign, const LockedWork& work,
                   const std::stop_token& stop);
  // Fails if the calling thread runs the work of a term, for which this acquire would wait.
  absl::Status CheckNotLeading(const std::vector<std::string>& keys,
                               const std::string& owner) const;

 private:
  // Runs the work and resigns. Returns its status if it ended while this process led.
  std::optional<absl::Status> Serve(const std::string& election,
                                    const std::shared_ptr<LockState>& term, const LockedWork& work,
                                    const std::stop_token& stop);
  // Waits until no other loop runs work for the election. Null: the stop came first.
  std::shared_ptr<void> TakeTurn(const std::string& election, const std::stop_token& stop);

  const std::stop_token closed_;
  std::mutex mutex_;
  std::condition_variable_any turn_ended_;  // awaited by TakeTurn
  std::set<std::string> taken_;             // guarded by mutex_
};

}  // namespace holdfast::client
