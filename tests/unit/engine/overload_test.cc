// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include "tests/unit/engine/engine_rig.h"

namespace holdfast::engine {
namespace {

TEST(Overload, ABurstDelaysANeighbourByOneWindow) {
  EngineRig rig;
  StoreEvent up;
  up.window = 4;
  rig.engine().OnStoreEvent(up, rig.now());
  rig.Open(1);
  rig.Open(2);
  const Grant held = rig.Take(1, rig.MakeAcquire("held"));
  rig.HoldUp();
  uint64_t last = 0;
  for (int i = 0; i < 50; ++i) last = rig.Ask(1, rig.MakeAcquire(absl::StrCat("burst-", i)));
  const uint64_t release = rig.GiveUp(1, held);
  const uint64_t neighbour = rig.Ask(2, rig.MakeAcquire("k"));
  for (size_t i = 0; i < up.window + 2; ++i) rig.LetGoOne();
  EXPECT_TRUE(rig.Answer<ReleaseAnswer>(1, release).has_value());
  EXPECT_TRUE(rig.Answer<Grant>(2, neighbour).has_value());
  rig.LetGo();
  EXPECT_TRUE(rig.Answer<Grant>(1, last).has_value());
}

void ReportPartialStall(EngineRig& rig, bool stalled) {
  StoreEvent event{StoreEvent::Kind::kPartialStall, {}, {}, ""};
  event.stalled = stalled;
  rig.engine().OnStoreEvent(event, rig.now());
  rig.Pass(absl::Milliseconds(10));
}

TEST(Overload, APartialStallLiftsTheWindowUntilItsBacklogIsGone) {
  EngineRig rig;
  StoreEvent up;
  up.window = 4;
  rig.engine().OnStoreEvent(up, rig.now());
  rig.Open(1);
  rig.HoldUp();
  for (int i = 0; i < 50; ++i) rig.Ask(1, rig.MakeAcquire(absl::StrCat("burst-", i)));
  EXPECT_EQ(rig.held_up().size(), 4U);
  ReportPartialStall(rig, true);
  EXPECT_EQ(rig.held_up().size(), 50U);
  ReportPartialStall(rig, false);
  rig.Ask(1, rig.MakeAcquire("later"));
  EXPECT_EQ(rig.held_up().size(), 51U);
  rig.LetGo();
  rig.HoldUp();
  for (int i = 0; i < 50; ++i) rig.Ask(1, rig.MakeAcquire(absl::StrCat("again-", i)));
  EXPECT_EQ(rig.held_up().size(), 4U);
}

TEST(Overload, APartialStallSendsAllPostponedRenewalsWithoutAResponse) {
  EngineOptions options;
  options.renewals_at_once = 2;
  EngineRig rig(options);
  rig.Open(1, absl::Minutes(1));
  for (int i = 0; i < 200; ++i) rig.Take(1, rig.MakeAcquire(absl::StrCat(i)));
  rig.HoldUp();
  rig.Pass(absl::Seconds(11));
  EXPECT_EQ(rig.held_up().size(), 2U);
  ReportPartialStall(rig, true);
  EXPECT_EQ(rig.held_up().size(), 200U);
}

TEST(Overload, LateRenewalsRefuseNewLocksBeforeOneIsLost) {
  EngineRig rig;
  rig.Open(1, absl::Minutes(1));
  rig.Open(2, absl::Minutes(1));
  for (size_t i = 0; i <= limits::kRenewalsAtOnce; ++i)
    rig.Take(1, rig.MakeAcquire(absl::StrCat(i)));
  rig.HoldUp();
  rig.Pass(absl::Seconds(16));
  rig.LetGo();
  EXPECT_EQ(rig.Refused(1, rig.Ask(1, rig.MakeAcquire("a"))), Reason::kLimitReached);
  rig.Take(2, rig.MakeAcquire("b"));
  rig.Pass(absl::Seconds(2));
  rig.Take(1, rig.MakeAcquire("a"));
  EXPECT_EQ(rig.Count<Lost>(1), 0);
}

}  // namespace
}  // namespace holdfast::engine
