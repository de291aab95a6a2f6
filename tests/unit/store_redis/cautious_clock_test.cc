// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/cautious_clock.h"

#include <gtest/gtest.h>

namespace holdfast::redis {
namespace {

class CautiousClockTest : public ::testing::Test {
 protected:
  // The server reads its clock at once, and its response takes `delay_ms`.
  void Observe(int64_t at_ms, int64_t offset_ms, int64_t delay_ms = 1) {
    clock_.Observe(at_ms + offset_ms, At(at_ms), At(at_ms + delay_ms));
  }
  double OffsetAt(int64_t ms) const {
    return static_cast<double>(clock_.At(At(ms)).value_or(0) - ms);
  }
  double PastOffsetAt(int64_t ms) const {
    return static_cast<double>(clock_.AtPast(At(ms)).value_or(0) - ms);
  }
  static BootTime At(int64_t ms) { return BootTime::FromNanos(ms * 1'000'000); }

  CautiousClock clock_{absl::Seconds(60)};
};

TEST_F(CautiousClockTest, EachForwardStepIsIgnoredForTheLongestLease) {
  Observe(1000, 50'000);
  Observe(2000, 90'000);
  Observe(30'000, 95'000);
  EXPECT_NEAR(OffsetAt(62'000), 50'000, 5);
  EXPECT_NEAR(OffsetAt(62'010), 90'000, 5);
  EXPECT_NEAR(OffsetAt(90'010), 95'000, 5);
}

TEST_F(CautiousClockTest, APastTimeLacksOnlyTheStepsSinceThen) {
  Observe(1000, 50'000);
  Observe(2000, 90'000);
  Observe(30'000, 95'000);
  EXPECT_NEAR(PastOffsetAt(1500), 50'000, 5);
  EXPECT_NEAR(PastOffsetAt(2500), 90'000, 5);
  EXPECT_NEAR(PastOffsetAt(30'500), 95'000, 5);
}

TEST_F(CautiousClockTest, ABackwardStepCountsAtOnceAndAfterItsCorrection) {
  Observe(1000, 50'000);
  Observe(2000, 10'000);
  EXPECT_NEAR(OffsetAt(2010), 10'000, 5);
  Observe(3000, 50'000);
  EXPECT_NEAR(OffsetAt(63'000), 10'000, 5);
}

TEST_F(CautiousClockTest, DataFromAServerThatIsBehindCountsAsAStep) {
  CautiousClock behind(absl::Seconds(60));
  behind.Observe(1000 + 20'000, At(1000), At(1001));
  CautiousClock in_between(absl::Seconds(60));
  in_between.Inherit(behind, At(2000));
  clock_.Inherit(in_between, At(3000));
  Observe(4000, 50'000);
  EXPECT_NEAR(OffsetAt(62'990), 20'000, 5);
  EXPECT_NEAR(OffsetAt(63'010), 50'000, 5);
  clock_.Inherit(in_between, At(64'000));
  EXPECT_NEAR(OffsetAt(64'000), 50'000, 5);
}

TEST_F(CautiousClockTest, ASlowResponseIsNoStep) {
  Observe(1000, 50'000, /*delay_ms=*/3000);
  Observe(5000, 50'000);
  Observe(6000, 50'000, /*delay_ms=*/3000);
  EXPECT_NEAR(OffsetAt(9000), 50'000, 5);
}

TEST_F(CautiousClockTest, AClockThatRunsFastIsFollowedOnlyAfterTheLongestLease) {
  for (int64_t at = 1000; at < 600'000; at += 100) {
    Observe(at, at / 10);
    if (at < 200'000) continue;
    ASSERT_LE(OffsetAt(at + 1), (at - 60'000) / 10 + 5);
    ASSERT_GE(OffsetAt(at + 1), (at - 121'000) / 10);
  }
}

}  // namespace
}  // namespace holdfast::redis
