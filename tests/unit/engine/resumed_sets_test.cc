// SPDX-License-Identifier: Apache-2.0
//
// Acquires that fail or are cancelled after their session has moved from another daemon.
#include "tests/unit/engine/resume_rig.h"

namespace holdfast::engine {
namespace {

TEST_F(ResumeElsewhere, TwoSetsThatFailKeepNoKeyOfTheirEarlierAttempts) {
  rig_.Take(9, rig_.MakeAcquire("b", kBob));
  TakeUp(1, 6, {});
  rig_.Do(ConfirmResume{1});
  std::vector<uint64_t> requests;
  rig_.HoldUp();
  for (const char* command_id : {"c1", "c2"}) {
    AcquireAll set = MakeSet({"a", "b"}, absl::Milliseconds(10), kAlice);
    set.command_id = command_id;
    requests.push_back(rig_.Tell(1, set));
    // The previous daemon has run the same command.
    const AcquireOp& attempt = std::get<AcquireOp>(rig_.held_up().back().op);
    TakeElsewhere("a", attempt.hold.epoch, std::string(attempt.op_id));
    rig_.LetGoRoundTrip();
  }
  rig_.LetGo();
  ASSERT_EQ(rig_.OwnerOf("a"), kAlice);
  rig_.Pass(absl::Milliseconds(10));
  for (const uint64_t request : requests) EXPECT_TRUE(rig_.Answer<NoneGranted>(1, request));
  EXPECT_EQ(rig_.OwnerOf("a"), "");
}

TEST_F(ResumeElsewhere, ASetThatFailsKeepsNoKeyThatEarlierAttemptsEnteredTwice) {
  rig_.Take(9, rig_.MakeAcquire("b", kBob));
  TakeUp(1, 6, {});
  rig_.Do(ConfirmResume{1});
  rig_.HoldUp();
  AcquireAll set = MakeSet({"a", "b"}, {}, kAlice);
  set.command_id = "c1";
  const uint64_t request = rig_.Tell(1, set);
  const AcquireOp& attempt = std::get<AcquireOp>(rig_.held_up().back().op);
  TakeElsewhere("a", attempt.hold.epoch, "of another set");
  ASSERT_EQ(TakeElsewhere("a", attempt.hold.epoch, std::string(attempt.op_id)).hold_count, 2);
  rig_.LetGo();
  EXPECT_TRUE(rig_.Answer<NoneGranted>(1, request));
  EXPECT_EQ(rig_.OwnerOf("a"), "");
}

TEST_F(ResumeElsewhere, ASetThatFailsBeforeTheConfirmationLeavesAHoldThatItReentered) {
  rig_.Take(9, rig_.MakeAcquire("b", kBob));
  TakeElsewhere("a", 6);
  KnownHold known = Known("a");
  known.count = 1;
  const SessionOpened opened = TakeUp(1, 6, {known});
  ASSERT_EQ(opened.kept.size(), 1);
  EXPECT_TRUE(rig_.Answer<NoneGranted>(1, rig_.Tell(1, MakeSet({"a", "b"}, {}, kAlice))));
  EXPECT_EQ(rig_.Count<Lost>(1), 0);
  rig_.Do(ConfirmResume{1});
  EXPECT_EQ(rig_.OwnerOf("a"), kAlice);
  rig_.GiveUp(1, opened.kept[0]);
  EXPECT_EQ(rig_.OwnerOf("a"), "");
}

TEST_F(ResumeElsewhere, ACancellationLeavesNoEarlierGrantThatTheClientCannotUndo) {
  TakeUp(1, 6, {});
  rig_.HoldUp();
  Acquire one = rig_.MakeAcquire("k", kAlice);
  one.wait = absl::Minutes(1);
  one.command_id = "c1";
  AcquireAll set = MakeSet({"a", "b"}, absl::Minutes(1), kAlice);
  set.command_id = "c2";
  const uint64_t requests[] = {rig_.Tell(1, one), rig_.Tell(1, set)};
  for (const auto& request : rig_.held_up()) {
    const AcquireOp& attempt = std::get<AcquireOp>(request.op);
    TakeElsewhere(std::string(attempt.hold.name.key), 6, std::string(attempt.op_id));
  }
  rig_.Do(ConfirmResume{1});
  for (const uint64_t request : requests) rig_.Do(Cancel{{1, request}});
  rig_.LetGo();
  EXPECT_TRUE(rig_.Answer<Grant>(1, requests[0]));
  EXPECT_TRUE(rig_.Answer<AllGranted>(1, requests[1]));
}

TEST_F(ResumeElsewhere, ACancellationOfARepeatedWaitTakesEffectWhenTheStoreRefusesIt) {
  rig_.Take(9, rig_.MakeAcquire("b", kBob));
  TakeUp(1, 6, {});
  rig_.HoldUp();
  Acquire one = rig_.MakeAcquire("b", kAlice);
  one.wait = absl::Minutes(1);
  one.command_id = "c1";
  AcquireAll set = MakeSet({"a", "b"}, absl::Minutes(1), kAlice);
  set.command_id = "c2";
  const uint64_t requests[] = {rig_.Tell(1, one), rig_.Tell(1, set)};
  rig_.Do(ConfirmResume{1});
  for (const uint64_t request : requests) rig_.Do(Cancel{{1, request}});
  rig_.LetGo();
  for (const uint64_t request : requests) {
    EXPECT_TRUE(
        absl::IsCancelled(rig_.Answer<absl::Status>(1, request).value_or(absl::OkStatus())));
  }
  EXPECT_EQ(rig_.OwnerOf("a"), "");
}

}  // namespace
}  // namespace holdfast::engine
