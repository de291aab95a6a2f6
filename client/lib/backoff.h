// SPDX-License-Identifier: Apache-2.0
//
// How long to pause between tries: each time up to twice as long, and each time
// a random part of that, so that the clients of a daemon that was restarted do
// not all come at once, nor go on meeting.
//
// Threading: none.
#pragma once

#include <functional>

#include "absl/time/time.h"

namespace holdfast::client {

class Backoff {
 public:
  // A number from 0 to 1, 1 excluded.
  using Random = std::function<double()>;

  static constexpr absl::Duration kFirst = absl::Milliseconds(50);
  // Short enough that little of a hold's validity is spent after a daemon has returned.
  static constexpr absl::Duration kLongest = absl::Milliseconds(500);

  // Seeded by the operating system.
  static Random SeededRandom();

  Backoff() : Backoff(SeededRandom()) {}
  explicit Backoff(Random random) : random_(std::move(random)) {}

  // No pause exceeds `longest`.
  absl::Duration Next(absl::Duration longest = kLongest);
  // It worked.
  void Reset() { longest_ = kFirst; }

 private:
  Random random_;
  absl::Duration longest_ = kFirst;
};

}  // namespace holdfast::client
