// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/renewal_times.h"

#include <gtest/gtest.h>

#include <map>

#include "src/base/limits.h"

namespace holdfast::engine {
namespace {

constexpr BootTime kStart = BootTime::FromNanos(3'600'123'456'789);
constexpr int64_t kLeaseNs = 30'000'000'000;
constexpr size_t kMillion = 1'000'000;

TEST(NextRenewal, IsAfterTheLastByAThirdOfTheLeaseAtMost) {
  for (const absl::Duration lease : {limits::kMinLease, absl::Seconds(31), absl::Hours(24 * 30)}) {
    for (const size_t holds : {1U, 2047U, 2048U, 10'000'000U}) {
      BootTime last = kStart;
      for (uint64_t hold = 1; hold < 1000; ++hold) {
        const BootTime next = NextRenewal(last, absl::ToInt64Nanoseconds(lease), hold, holds);
        ASSERT_GT(next, last);
        ASSERT_LE(next - last, lease / 3);
        last = next;
      }
    }
  }
}

TEST(NextRenewal, OfOneOfManyDoesNotMoveWhereTheLastWasLate) {
  const BootTime due = NextRenewal(kStart, kLeaseNs, 77, kMillion);
  for (const absl::Duration late : {absl::ZeroDuration(), absl::Seconds(9)}) {
    EXPECT_EQ(NextRenewal(due + late, kLeaseNs, 77, kMillion) - due, absl::Seconds(10));
  }
}

TEST(NextRenewal, OfAMillionNoneHasToWaitAndCallsAreFull) {
  std::map<BootTime, size_t> at;
  for (uint64_t hold = 1; hold <= kMillion; ++hold)
    ++at[NextRenewal(kStart, kLeaseNs, hold, kMillion)];
  EXPECT_LE(at.size(), kMillion / limits::kRenewalsPerCall);
  for (const auto& [tick, holds] : at) ASSERT_LE(holds, limits::kRenewalsAtOnce);
}

}  // namespace
}  // namespace holdfast::engine
