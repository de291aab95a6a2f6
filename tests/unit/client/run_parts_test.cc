// SPDX-License-Identifier: Apache-2.0
//
// The parts of `run` that are arithmetic on times and texts.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/cli/common/quote.h"
#include "client/cli/run/nesting.h"
#include "client/cli/run/stop_plan.h"

namespace holdfast::cli {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::StartsWith;

BootTime BootPlus(absl::Duration since_boot) { return BootTime() + since_boot; }

std::vector<std::string> OwnersAround(const Environment& environment, const std::string& key) {
  std::vector<std::string> owners;
  for (const HoldAround& hold : HoldsAround(environment, key)) owners.push_back(hold.owner);
  return owners;
}

TEST(StopPlan, TheCommandHasAQuarterOfWhatRunsOutFirst) {
  EXPECT_EQ(StopSpan(absl::Seconds(8), absl::ZeroDuration()), absl::Seconds(2));
  EXPECT_EQ(StopSpan(absl::Seconds(30), absl::Seconds(10)), absl::Milliseconds(2500));
  EXPECT_EQ(StopSpan(absl::Hours(1), absl::ZeroDuration()), absl::Seconds(5));
}

TEST(StopPlan, KillComesBeforeTheEndOfTheValidity) {
  const StopTimes plan = PlanStop(BootPlus(absl::Seconds(100)), absl::Seconds(2));
  EXPECT_EQ(plan.term_at, BootPlus(absl::Seconds(98)));
  EXPECT_EQ(plan.kill_at, BootPlus(absl::Seconds(100) - absl::Milliseconds(250)));
  const StopTimes tight = PlanStop(BootPlus(absl::Seconds(100)), absl::Milliseconds(25));
  EXPECT_LT(tight.term_at, tight.kill_at);
  EXPECT_LT(tight.kill_at, BootPlus(absl::Seconds(100)));
}

TEST(StopPlan, ADeclaredLossStopsAtOnce) {
  const StopTimes plan =
      PlanStopNow(BootPlus(absl::Seconds(50)), BootPlus(absl::Seconds(100)), absl::Seconds(2));
  EXPECT_EQ(plan.term_at, BootPlus(absl::Seconds(50)));
  EXPECT_EQ(plan.kill_at, BootPlus(absl::Seconds(52)));
  EXPECT_EQ(PlanStopNow(BootPlus(absl::Seconds(99)), BootPlus(absl::Seconds(100)), absl::Seconds(2))
                .kill_at,
            BootPlus(absl::Seconds(100) - absl::Milliseconds(250)));
}

TEST(StopPlan, AfterTheEndThereIsNoTimeForTerm) {
  const StopTimes plan =
      PlanStopNow(BootPlus(absl::Seconds(200)), BootPlus(absl::Seconds(100)), absl::Seconds(2));
  EXPECT_EQ(plan.kill_at, BootPlus(absl::Seconds(200)));
}

TEST(Nesting, TheCommandIsToldAboutItsLock) {
  const Environment inside =
      EnvironmentInside({"PATH=/bin", "HOLDFAST_OWNER=old", "HOLDFAST_ADDRESS=a:1"},
                        {{"k", "owner-1", "hold-1", 42}});
  EXPECT_THAT(inside, Contains("PATH=/bin"));
  EXPECT_THAT(inside, Contains("HOLDFAST_ADDRESS=a:1"));
  EXPECT_THAT(inside, Contains("HOLDFAST_TOKEN=42"));
  EXPECT_THAT(inside, Contains("HOLDFAST_KEY=k"));
  EXPECT_THAT(inside, Contains("HOLDFAST_OWNER=owner-1"));
  EXPECT_THAT(inside, Not(Contains("HOLDFAST_OWNER=old")));
}

TEST(Nesting, AKeyThatAnyOuterRunHoldsIsTakenAsItsOwner) {
  const Environment outer = EnvironmentInside({}, {{"a", "owner-a", "hold-a", 1}});
  const Environment inner = EnvironmentInside(outer, {{"b", "owner-b", "hold-b", 2}});
  EXPECT_THAT(OwnersAround(outer, "a"), ElementsAre("owner-a"));
  EXPECT_THAT(OwnersAround(inner, "a"), ElementsAre("owner-a"));
  EXPECT_THAT(OwnersAround(inner, "b"), ElementsAre("owner-b"));
  EXPECT_THAT(OwnersAround(inner, "c"), IsEmpty());
}

TEST(Nesting, OfRunsOnOneKeyEachHoldIsToldTheInnermostFirst) {
  const Environment outer = EnvironmentInside({}, {{"a", "owner", "hold-1", 1}});
  const Environment inner = EnvironmentInside(outer, {{"a", "owner", "hold-2", 1}});
  const std::vector<HoldAround> holds = HoldsAround(inner, "a");
  ASSERT_EQ(holds.size(), 2);
  EXPECT_EQ(holds[0].hold_id, "hold-2");
  EXPECT_EQ(holds[1].hold_id, "hold-1");
}

TEST(Nesting, OfSeveralLocksEachHasALineAndALink) {
  const Environment inside =
      EnvironmentInside({"HOLDFAST_TOKENS=1 old"},
                        {{"b", "owner-1", "hold-1", 42}, {"a key", "owner-1", "hold-2", 7}});
  EXPECT_THAT(inside, Contains("HOLDFAST_TOKEN=42"));
  EXPECT_THAT(inside, Contains("HOLDFAST_KEY=b"));
  EXPECT_THAT(inside, Contains("HOLDFAST_TOKENS=42 b\n7 a key"));
  EXPECT_THAT(inside, Not(Contains("HOLDFAST_TOKENS=1 old")));
  EXPECT_THAT(OwnersAround(inside, "b"), ElementsAre("owner-1"));
  EXPECT_THAT(OwnersAround(inside, "a key"), ElementsAre("owner-1"));
}

TEST(Nesting, AnOwnerSetByHandIsTakenForItsKeyOnly) {
  const Environment by_hand = {"HOLDFAST_KEY=a", "HOLDFAST_OWNER=somebody"};
  EXPECT_THAT(OwnersAround(by_hand, "a"), ElementsAre("somebody"));
  EXPECT_THAT(OwnersAround(by_hand, "b"), IsEmpty());
  EXPECT_THAT(OwnersAround({}, ""), IsEmpty());
}

TEST(Quote, OnlyWhatAShellWouldChange) {
  EXPECT_EQ(Quote("jobs/daily:1"), "jobs/daily:1");
  EXPECT_EQ(Quote(""), "''");
  EXPECT_EQ(Quote("a b"), "'a b'");
  EXPECT_EQ(Quote("it's"), "'it'\\''s'");
  EXPECT_THAT(Quote("$(x)"), StartsWith("'"));
}

TEST(Plain, WhatOthersWroteDoesNotMoveTheCursor) {
  EXPECT_EQ(Plain("job 7, \"café\" \\ 50 %"), "job 7, \"café\" \\ 50 %");
  EXPECT_EQ(Plain("two\nlines"), "two\\nlines");
  EXPECT_EQ(Plain("\x1b[2J"), "\\x1b[2J");
  EXPECT_EQ(Plain("\xC2\x9B"
                  "2J\xC2"),
            "\\xc2\\x9b2J\xC2");
}

}  // namespace
}  // namespace holdfast::cli
