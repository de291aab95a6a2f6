// SPDX-License-Identifier: Apache-2.0
#include "src/engine/telemetry/telemetry.h"

#include "tests/unit/engine/engine_rig.h"

namespace holdfast::engine {
namespace {

TEST(Histogram, ABoundBelongsToItsBucket) {
  Histogram histogram;
  for (const int64_t ns : {int64_t{-5}, int64_t{250'000}, int64_t{250'001}, INT64_MAX}) {
    histogram.Record(ns);
  }
  EXPECT_EQ(histogram.buckets().front(), 2);
  EXPECT_EQ(histogram.buckets()[1], 1);
  EXPECT_EQ(histogram.buckets().back(), 1);
}

TEST(AgeTracker, KnowsTheOldestInAnyOrderOfArrivalAndDeparture) {
  const auto at = [](int64_t seconds) { return BootTime::FromNanos(seconds * 1'000'000'000); };
  AgeTracker ages;
  const auto oldest = [&] { return absl::ToInt64Seconds(ages.OldestAge(at(100))); };
  for (const int second : {50, 90, -20, 50}) ages.Add(at(second));
  for (const auto& [removed, expected] : {std::pair{50, 120}, {-20, 50}, {90, 50}, {50, 0}}) {
    ages.Remove(at(removed));
    EXPECT_EQ(oldest(), expected);
  }
}

TEST(Telemetry, ARenewalIsLateOnlyAfterHalfOfTheLease) {
  EngineRig rig;
  rig.Open(1, absl::ZeroDuration());
  rig.Take(1, rig.MakeAcquire("k"));
  rig.Pass(absl::Seconds(61));
  const RenewalStats& renewals = rig.engine().telemetry().renewals;
  EXPECT_GE(renewals.lateness.count(), 6);
  EXPECT_EQ(renewals.lateness.sum_seconds(), 0);
  rig.Down(/*carry_out=*/false);
  rig.Pass(absl::Seconds(16));
  EXPECT_EQ(renewals.late, 0);
  rig.Up();
  rig.Pass(absl::Milliseconds(1));
  EXPECT_EQ(renewals.late, 1);
}

TEST(Telemetry, TrafficDoesNotEvictALossFromTheHistory) {
  EngineRig rig;
  rig.Open(1, absl::ZeroDuration());
  Acquire bounded = rig.MakeAcquire("k");
  bounded.max_hold = absl::Seconds(5);
  rig.Take(1, bounded);
  rig.Pass(absl::Seconds(6));
  for (int i = 0; i < 1100; ++i) rig.GiveUp(1, rig.Take(1, rig.MakeAcquire("k")));
  const History& history = rig.engine().telemetry().history;
  EXPECT_EQ(history.routine.end() - history.routine.begin(), 1024);
  const std::vector<HistoryEvent> events = history.Of({"default", "k"}, {});
  ASSERT_EQ(events.size(), 2 + 2 * History::kMaxEventsOfKey);
  EXPECT_EQ(events[1].kind, HistoryEvent::Kind::kLost);
  EXPECT_EQ(events[1].reason, LossReason::kMaxHold);
  EXPECT_EQ(events.back().kind, HistoryEvent::Kind::kReleased);
}

}  // namespace
}  // namespace holdfast::engine
