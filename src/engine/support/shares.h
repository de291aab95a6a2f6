// SPDX-License-Identifier: Apache-2.0
//
// How many records of one kind there are, and how many are each connection's. Of what all may have
// together one connection gets no more than so many times what is still free: so a few that take
// all they can leave room for whoever comes (Choudhury and Hahne, "Dynamic queue length thresholds
// for shared-memory packet switches", 1998). A connection and not a session, because sessions cost
// nothing.
#pragma once

#include <cstddef>
#include <cstdint>

#include "absl/container/flat_hash_map.h"

namespace holdfast::engine {

class Shares {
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
  // Whether one more of the connection is to be refused, where there may be `bound`.
  bool HasItsShare(uint64_t connection, size_t bound) const {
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
  // What comes from one connection mostly comes together: the latest one's is kept beside the
  // others.
  uint64_t latest_ = 0;
  size_t of_latest_ = 0;
  absl::flat_hash_map<uint64_t, size_t> of_;  // none is 0
};

}  // namespace holdfast::engine
