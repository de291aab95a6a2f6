// SPDX-License-Identifier: Apache-2.0
//
// A client's timeout. It counts the server's ticks and not the clock's time, so a pause of the
// daemon, in which no request is read, is not charged to the client.
#pragma once

#include <cstdint>

#include "absl/time/time.h"

namespace holdfast::server {

class Countdown {
 public:
  // The least time between two calls of Tick.
  static constexpr absl::Duration kTickInterval = absl::Milliseconds(500);

  // The first tick can come at once, and one more follows a pause before any input is read.
  explicit Countdown(absl::Duration timeout = absl::InfiniteDuration())
      : ticks_left_(timeout == absl::InfiniteDuration() ? kNever : timeout / kTickInterval + 2) {}

  bool is_infinite() const { return ticks_left_ == kNever; }
  // Returns whether the timeout has passed.
  bool Tick() {
    if (ticks_left_ > 0) --ticks_left_;
    return ticks_left_ == 0;
  }

 private:
  static constexpr int64_t kNever = -1;

  int64_t ticks_left_;
};

}  // namespace holdfast::server
