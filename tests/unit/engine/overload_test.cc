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
