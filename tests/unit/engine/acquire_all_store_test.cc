// SPDX-License-Identifier: Apache-2.0
//
// A set and a store that is slow, gone or full.
#include "tests/unit/engine/engine_rig.h"

namespace holdfast::engine {
namespace {

constexpr absl::Duration kSetWait = absl::Seconds(5);

TEST(AcquireAll, KeysThatNobodyHereWantsGoToTheStoreTogetherHoweverLongItTakes) {
  EngineRig rig;
  rig.HoldUp();
  const uint64_t request = rig.Tell(7, MakeSet({"b", "a", "k"}));
  EXPECT_EQ(rig.held_up().size(), 3u);
  rig.Pass(2 * limits::kMaxPartialHold);
  rig.LetGo();
  EXPECT_TRUE(rig.Answer<AllGranted>(7, request).has_value());
  rig.Pass(absl::Milliseconds(1));
  EXPECT_EQ(rig.renewals(), 0) << "none of them was held for long without the others";
}

TEST(AcquireAll, WhoHasRoomForOneWaiterOnlyTakesASetAllTheSame) {
  EngineOptions options;
  options.max_waiters_per_session = 1;
  EngineRig rig(options);
  rig.Open(1);
  const uint64_t request = rig.Tell(1, MakeSet({"a", "b", "k"}));
  EXPECT_TRUE(rig.Answer<AllGranted>(1, request).has_value());
}

TEST(AcquireAll, AKeyThatWasGrantedLongBeforeTheLastIsLookedAtAgain) {
  EngineRig rig;
  rig.Open(1);
  rig.HoldUp();
  const uint64_t request = rig.Tell(1, MakeSet({"a", "b"}));
  rig.LetGoOne();
  rig.Pass(2 * limits::kUncheckedInSet);
  rig.LetGo();
  EXPECT_TRUE(rig.Answer<AllGranted>(1, request).has_value());
  rig.Pass(absl::Milliseconds(1));
  EXPECT_EQ(rig.renewals(), 1);
}

TEST(AcquireAll, ABrokenStoreUndoesWhatItMayHaveDone) {
  EngineRig rig;
  rig.HoldUp();
  const uint64_t request = rig.Tell(7, MakeSet({"a", "b"}));
  rig.Down(/*carry_out=*/true);
  EXPECT_EQ(rig.Refused(7, request), Reason::kStoreUnreachable);
  rig.LetGo();
  EXPECT_NE(rig.OwnerOf("a"), "");
  rig.Up();
  EXPECT_EQ(rig.OwnerOf("a"), "");
}

TEST(AcquireAll, AWaitingSetOutlivesABrokenStore) {
  EngineRig rig;
  rig.Open(2);
  rig.HoldUp();
  const uint64_t request = rig.Tell(2, MakeSet({"a", "b"}, kSetWait));
  rig.Down(/*carry_out=*/true);
  rig.LetGo();
  rig.Pass(absl::Seconds(1));
  rig.Up();
  ASSERT_TRUE(rig.Answer<AllGranted>(2, request).has_value());
  EXPECT_EQ(rig.Answer<AllGranted>(2, request)->grants[0].hold_count, 1u);
}

TEST(AcquireAll, AWaitingSetOutlivesAStoreWithoutRoom) {
  EngineRig rig;
  rig.Open(2);
  rig.Refuse(
      [](const StoreRequest& request) {
        const auto* take = std::get_if<AcquireOp>(&request.op);
        return take != nullptr && take->hold.name.key == "b";
      },
      StoreFailureKind::kOutOfMemory);
  const uint64_t request = rig.Tell(2, MakeSet({"a", "b"}, kSetWait));
  EXPECT_EQ(rig.Answers(2, request), 0);
  EXPECT_GT(rig.refusals(), 0);
  rig.AcceptAll();
  rig.Pass(kSetWait / 2);
  EXPECT_TRUE(rig.Answer<AllGranted>(2, request).has_value());
}

TEST(AcquireAll, AStoreThatStallsDoesNotKeepThePartialHold) {
  EngineRig rig;
  const uint64_t before = rig.Tell(7, MakeSet({"k"}));
  EXPECT_TRUE(rig.Answer<AllGranted>(7, before).has_value());
  rig.HoldUp();
  const uint64_t request = rig.Tell(8, MakeSet({"a", "b"}));
  rig.Pass(absl::Milliseconds(100));
  rig.LetGo();
  // The clock stood still while the second key was taken.
  EXPECT_TRUE(rig.Answer<AllGranted>(8, request).has_value());
  // Somebody here has one: they are taken one after the other.
  rig.Open(6);
  rig.Take(6, rig.MakeAcquire("d"));
  rig.HoldUp();
  const uint64_t slow = rig.Tell(9, MakeSet({"c", "d"}));
  rig.Pass(absl::Milliseconds(250));
  rig.LetGo();
  EXPECT_EQ(rig.Refused(9, slow), Reason::kStoreUnreachable);
  EXPECT_EQ(rig.OwnerOf("c"), "");
}

}  // namespace
}  // namespace holdfast::engine
