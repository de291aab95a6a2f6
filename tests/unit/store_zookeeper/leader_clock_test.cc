// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/leader_clock.h"

#include <gtest/gtest.h>

namespace holdfast::zookeeper {
namespace {

TEST(LeaderClock, AStepOfTheClockDoesNotAgeEarlierRecords) {
  const BootTime start = BootTime() + absl::Hours(1);
  const BootTime later = start + absl::Seconds(10);
  LeaderClock clock;
  EXPECT_EQ(clock.AgeOf(1, 995'000, start), absl::ZeroDuration());
  clock.NoteWrite(5, 1'000'000, start, start);
  EXPECT_EQ(clock.AgeOf(1, 995'000, start), absl::Seconds(5));
  clock.NoteWrite(9, 2'000'000, later, later);
  EXPECT_EQ(clock.AgeOf(1, 995'000, later), absl::ZeroDuration());
  EXPECT_GT(clock.AgeOf(10, 2'001'000, later + absl::Seconds(4)), absl::Milliseconds(2990));
}

}  // namespace
}  // namespace holdfast::zookeeper
