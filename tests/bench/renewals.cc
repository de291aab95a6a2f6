// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/renewals.h"

#include <poll.h>

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "src/base/clock.h"
#include "tests/bench/report.h"

namespace holdfast::bench {
namespace {

constexpr int kMostLookedAt = 500;
constexpr int kLooksPerLease = 150;

}  // namespace

absl::StatusOr<absl::Duration> RenewalLateness(const RedisPlace& place, const HeldKeys& keys,
                                               absl::Duration lease, absl::Duration span) {
  const int count = keys.admitted();
  const int looked_at = std::min(count, kMostLookedAt);
  std::string wire;
  for (int i = 0; i < looked_at; ++i) {
    const auto key = static_cast<int>(int64_t{i} * count / looked_at);
    absl::StrAppend(&wire, Wire({"PTTL", keys.NameInRedis(key)}));
  }
  RedisConnection redis(place);
  const MachineClock clock;
  const double due_ms = absl::ToDoubleMilliseconds(lease) * 2 / 3;
  std::vector<double> late_ms(static_cast<size_t>(looked_at));
  for (const BootTime end = clock.Now() + span; clock.Now() < end;) {
    const std::vector<int64_t> left = redis.Numbers(wire, looked_at);
    for (size_t i = 0; i < late_ms.size(); ++i) {
      if (left[i] == RedisConnection::kNoNumber) return RedisFailed("no answer");
      const auto left_ms = static_cast<double>(std::max(left[i], int64_t{0}));
      late_ms[i] = std::max(late_ms[i], due_ms - left_ms);
    }
    poll(nullptr, 0, static_cast<int>(absl::ToInt64Milliseconds(lease / kLooksPerLease)));
  }
  return absl::Milliseconds(Percentile(std::move(late_ms), 0.99));
}

}  // namespace holdfast::bench
