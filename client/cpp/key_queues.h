// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <condition_variable>
#include <list>
#include <mutex>
#include <stop_token>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"

namespace holdfast::client {

// Limits how many acquires of one key wait at the daemon, so that a hot key cannot use up the
// session. The others wait here in order of arrival. Thread-safe.
class KeyQueues {
 public:
  static constexpr size_t kMaxPerKey = 128;

  // `max_extra` limits, over all keys, the acquires beyond each key's first.
  explicit KeyQueues(size_t max_extra) : max_extra_(max_extra) {}

  // Waits for a turn, which the caller ends with Leave. False: the deadline or stop came first.
  bool Enter(const std::string& key, BootTime deadline, const std::stop_token& stop);
  void Leave(const std::string& key);

 private:
  struct Waiter {
    std::condition_variable_any admitted;
    bool has_turn = false;
  };
  struct Queue {
    size_t turns = 0;  // never 0, so the waiters always advance
    std::list<Waiter*> waiters;
  };

  const size_t max_extra_;
  std::mutex mutex_;
  absl::flat_hash_map<std::string, Queue> queues_;
  size_t extra_ = 0;
};

}  // namespace holdfast::client
