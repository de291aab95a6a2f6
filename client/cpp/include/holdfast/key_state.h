// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace holdfast {

// A snapshot of a key, from LockClient::Inspect. It can be outdated when it arrives, so it cannot
// replace a lock.
struct KeyState {
  enum class Mode { kExclusive, kShared, kPermit };

  // What a client reports about itself. What is not known is empty or zero.
  struct Client {
    std::string name{};
    std::string host{};
    uint32_t pid = 0;
  };

  // In an election the holder is the leader, and the note is its value.
  struct Holder {
    std::string note{};
    int64_t token = 0;
    Mode mode = Mode::kExclusive;
    std::chrono::milliseconds held_for{0};
    std::chrono::milliseconds expires_in{0};  // unless it is renewed
    Client client{};
  };

  // In an election a waiter is a candidate, and the note is its value.
  struct Waiter {
    std::string note{};
    Mode mode = Mode::kExclusive;
    std::chrono::milliseconds waiting_for{0};
    Client client{};
  };

  // The key has a holder, or a minimum hold or release delay keeps it.
  bool locked = false;
  std::vector<Holder> holders{};  // at most 1,000
  std::vector<Waiter> waiters{};  // at most 100, next first
  // These include those that are not listed.
  uint32_t holder_count = 0;
  uint32_t waiter_count = 0;
};

}  // namespace holdfast
