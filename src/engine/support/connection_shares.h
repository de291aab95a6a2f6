// SPDX-License-Identifier: Apache-2.0
//
// Shares a daemon-wide limit fairly among connections. A connection is refused when it has more
// than eight times what is still free, so a few greedy ones always leave room for a newcomer
// (Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998).
//
// It counts connections and not sessions, because a client can open any number of sessions for
// free.
#pragma once

#include <cstddef>
#include <cstdint>

#include "absl/container/flat_hash_map.h"

namespace holdfast::engine {

class ConnectionShares {
 public:
  void Add(uint64_t connection) {
    ++all_;
    ++Of(connection);
  }
  void Remove(uint64_t connection) {
    --all_;
    --Of(connection);
  }

  size_t all() const { return all_; }
  // Whether the connection must be refused one more record, if all together may have `bound`.
  bool HasUsedShare(uint64_t connection, size_t bound) const {
    if (all_ >= bound || all_ <= kTimesFree * (bound - all_)) return false;
    return Count(connection) > kTimesFree * (bound - all_);
  }

 private:
  static constexpr size_t kTimesFree = 8;

  size_t Count(uint64_t connection) const {
    if (connection == latest_) return of_latest_;
    const auto it = of_.find(connection);
    return it == of_.end() ? 0 : it->second;
  }
  size_t& Of(uint64_t connection) {
    if (connection != latest_) {
      if (of_latest_ > 0) of_[latest_] = of_latest_;
      const auto it = of_.find(connection);
      latest_ = connection;
      of_latest_ = it == of_.end() ? 0 : it->second;
      if (it != of_.end()) of_.erase(it);
    }
    return of_latest_;
  }

  size_t all_ = 0;
  // Commands arrive in batches from one connection, so the latest one's count is kept outside the
  // map.
  uint64_t latest_ = 0;
  size_t of_latest_ = 0;
  absl::flat_hash_map<uint64_t, size_t> of_;  // no count is 0
};

}  // namespace holdfast::engine
