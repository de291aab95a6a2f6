// SPDX-License-Identifier: Apache-2.0
//
// A session that goes on at another daemon takes its holds up there, under a greater epoch: who
// names the earlier one can do nothing to them any more.
#include <gmock/gmock.h>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "tests/conformance/store_test.h"

namespace holdfast::testing {
namespace {

using ::testing::SizeIs;

constexpr uint64_t kFar = limits::kMaxEpoch - 1;  // an epoch that says when it was taken

class TakeUpTest : public StoreTest {
 protected:
  AcquireOp Take(const std::string& owner, Mode mode = Mode::kExclusive) {
    AcquireOp op = Acquire(Hold("k", owner));
    op.mode = mode;
    op.limit = mode == Mode::kPermit ? 5 : 0;
    return op;
  }
  // Asks for what `earlier` was granted, as the daemon does to which the session went.
  static AcquireOp TakeUp(const AcquireOp& earlier, uint64_t epoch) {
    AcquireOp op = earlier;
    op.hold.epoch = epoch;
    op.op_id = "";
    op.operation = operation::Replay{};
    return op;
  }
  std::vector<Mode> AllModes() const {
    std::vector<Mode> modes = ModesOfSeveral();
    modes.push_back(Mode::kExclusive);
    return modes;
  }
};
INSTANTIATE_TEST_SUITE_P(Stores, TakeUpTest, ::testing::ValuesIn(AllStoreKinds()),
                         [](const auto& info) { return info.param.name; });

TEST_P(TakeUpTest, TheHoldGoesOnUnderTheGreaterEpochAlone) {
  for (const Mode mode : AllModes()) {
    SCOPED_TRACE(static_cast<int>(mode));
    const AcquireOp first = Take("a", mode);
    const Granted granted = Expect<Granted>(first);
    const AcquireOp later = TakeUp(first, kFar);
    const Granted taken = Expect<Granted>(later);
    EXPECT_TRUE(taken.replayed);
    EXPECT_EQ(taken.token, granted.token);
    EXPECT_EQ(taken.hold_id, granted.hold_id);
    EXPECT_EQ(taken.owner_count, 1u);

    Expect<HoldGone>(RenewOp{first.hold, absl::Seconds(20), mode});
    Expect<HoldGone>(Release(first.hold, ReleaseKind::kAll));
    Expect<HoldGone>(TakeUp(first, 1));  // nor does it go back
    Expect<Renewed>(RenewOp{later.hold, absl::Seconds(20), mode});
    EXPECT_TRUE(Expect<Released>(Release(later.hold)).freed);
  }
}

TEST_P(TakeUpTest, OfManyHoldersOneIsTakenUp) {
  constexpr int kOthers = 40;
  for (const Mode mode : ModesOfSeveral()) {
    SCOPED_TRACE(static_cast<int>(mode));
    AcquireOp first = Take("a", mode);
    first.limit = mode == Mode::kPermit ? 2 * kOthers : 0;
    const Granted granted = Expect<Granted>(first);
    for (int i = 0; i < kOthers; ++i) {
      AcquireOp other = Take(absl::StrCat("b", i), mode);
      other.limit = first.limit;
      Expect<Granted>(other);
    }
    const AcquireOp later = TakeUp(first, 2);
    EXPECT_EQ(Expect<Granted>(later).token, granted.token);
    Expect<HoldGone>(Release(first.hold));
    Expect<Released>(Release(later.hold));
    EXPECT_EQ(Expect<KeyReport>(InspectOp{{"default", "k"}}).holds, uint32_t{kOthers});
    Expect<Forced>(ForceOp{{"default", "k"}, "", /*immediate=*/true});
  }
}

TEST_P(TakeUpTest, AnotherSessionsHoldIsLeftAlone) {
  const AcquireOp first = Take("a");
  Expect<Granted>(first);
  AcquireOp other = TakeUp(first, 2);
  other.hold.session = "s2";
  EXPECT_EQ(Expect<HoldGone>(other).owner_count, 1u);
  other = TakeUp(first, 2);
  other.hold.owner = Take("b").hold.owner;
  EXPECT_TRUE(Expect<HoldGone>(other).held_by_other);
  Expect<Renewed>(RenewOp{first.hold, absl::Seconds(20)});
}

TEST_P(TakeUpTest, ARenewalWithAGreaterEpochFencesOutEveryEarlierRequest) {
  for (const Mode mode : AllModes()) {
    AcquireOp stale = Take("a", mode);
    stale.hold.epoch = 3;
    Expect<Granted>(stale);
    const HoldRef live = TakeUp(stale, 4).hold;
    Expect<Renewed>(RenewOp{live, absl::Seconds(20), mode});

    Expect<HoldGone>(RenewOp{stale.hold, absl::Seconds(20), mode});
    Expect<HoldGone>(Release(stale.hold, ReleaseKind::kAll));
    EXPECT_EQ(Expect<Forced>(ForceOp{.name = live.name, .hold_id = live.hold_id, .epoch = 3}).holds,
              0u);
    stale.op_id = "late";
    stale.hold.hold_id = "another";
    Expect<HoldGone>(stale);
    EXPECT_TRUE(Expect<Released>(Release(live)).freed);
  }
}

TEST_P(TakeUpTest, ATakeoverReportsTheFirstReasonForARevocation) {
  for (const Mode mode : AllModes()) {
    AcquireOp first = Take("a", mode);
    first.hold.epoch = 2;
    Expect<Granted>(first);
    EXPECT_EQ(Expect<Granted>(TakeUp(first, 3)).revoked, std::nullopt);
    Expect<Forced>(ForceOp{.name = first.hold.name,
                           .hold_id = first.hold.hold_id,
                           .reason = LossReason::kFeedMissed,
                           .epoch = 3});
    Expect<Forced>(ForceOp{first.hold.name, ""});
    EXPECT_EQ(Expect<Granted>(TakeUp(first, 5)).revoked, LossReason::kFeedMissed);
    EXPECT_TRUE(Expect<Released>(Release(TakeUp(first, 6).hold, ReleaseKind::kAll)).freed);
  }
}

TEST_P(TakeUpTest, WhatIsGoneStaysGone) {
  const AcquireOp first = Take("a");
  EXPECT_FALSE(Expect<HoldGone>(TakeUp(first, 2)).held_by_other);
  EXPECT_THAT(Expect<KeyReport>(InspectOp{{"default", "k"}}).holders, SizeIs(0));
}

TEST_P(TakeUpTest, ACommandSentAgainElsewhereIsRunOnce) {
  AcquireOp first = Take("a");
  first.op_id = "c1";
  const Granted granted = Expect<Granted>(first);
  AcquireOp again = first;
  again.hold.epoch = 2;
  again.hold.hold_id = "another";
  const Granted same = Expect<Granted>(again);
  EXPECT_EQ(same.token, granted.token);
  EXPECT_EQ(same.hold_id, granted.hold_id);
  EXPECT_EQ(same.owner_count, 1u) << "it was carried out twice";
  again.op_id = "c2";
  EXPECT_EQ(Expect<Granted>(again).owner_count, 2u);
}

}  // namespace
}  // namespace holdfast::testing
