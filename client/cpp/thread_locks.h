// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "client/cpp/lock_state.h"

namespace holdfast::client {

// Remembers which thread acquired which keys, for reentrancy. Thread-safe.
class ThreadLocks : public std::enable_shared_from_this<ThreadLocks> {
 public:
  // The owner as which the calling thread holds any of the keys, or "". Fails if that lock is lost.
  absl::StatusOr<std::string> OwnerOf(const std::vector<std::string>& keys);
  // Counts the lock as the calling thread's until it is released.
  void Add(const std::shared_ptr<LockState>& state);

 private:
  using Table = std::multimap<std::pair<uint64_t, std::string>, std::shared_ptr<LockState>>;

  std::mutex mutex_;
  Table locks_;  // by thread and key
};

}  // namespace holdfast::client
