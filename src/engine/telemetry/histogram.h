// SPDX-License-Identifier: Apache-2.0
//
// A histogram of durations with fixed buckets. Recording one costs a few comparisons.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

namespace holdfast::engine {

class Histogram {
 public:
  // Inclusive upper bounds, from 250 µs to 30 minutes. The last one stands for infinity.
  static constexpr std::array<int64_t, 17> kBoundsNs = {
      250'000,           1'000'000,      2'500'000,      10'000'000,     25'000'000,
      100'000'000,       250'000'000,    500'000'000,    1'000'000'000,  2'500'000'000,
      5'000'000'000,     10'000'000'000, 30'000'000'000, 60'000'000'000, 300'000'000'000,
      1'800'000'000'000, INT64_MAX};
  using Buckets = std::array<uint64_t, kBoundsNs.size()>;

  // A negative duration counts as zero.
  void Record(int64_t duration_ns) {
    size_t bucket = 0;
    if (duration_ns > 0) {
      sum_ns_ += static_cast<double>(duration_ns);
      while (duration_ns > kBoundsNs[bucket]) ++bucket;
    }
    ++buckets_[bucket];
  }

  // Not cumulative.
  const Buckets& buckets() const { return buckets_; }
  double sum_seconds() const { return sum_ns_ / 1e9; }
  uint64_t count() const {
    uint64_t count = 0;
    for (const uint64_t in_bucket : buckets_) count += in_bucket;
    return count;
  }

 private:
  Buckets buckets_ = {};
  double sum_ns_ = 0;  // 100,000 holds would overflow an integer in a day
};

}  // namespace holdfast::engine
