// SPDX-License-Identifier: Apache-2.0
#include "client/lib/backoff.h"

#include <algorithm>
#include <random>
#include <utility>

namespace holdfast::client {

Backoff::Random Backoff::SeededRandom() {
  return [engine = std::mt19937_64(std::random_device()())]() mutable {
    return std::uniform_real_distribution<double>(0, 1)(engine);
  };
}

absl::Duration Backoff::Next(absl::Duration longest) {
  longest = std::min(longest, longest_);
  longest_ = 2 * longest;
  return longest * random_();
}

}  // namespace holdfast::client
