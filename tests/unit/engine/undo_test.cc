// SPDX-License-Identifier: Apache-2.0
//
// What nobody heard is taken back, and what somebody heard is not.
#include "src/base/limits.h"
#include "tests/unit/engine/engine_rig.h"

namespace holdfast::engine {
namespace {

Acquire WithMinHold(EngineRig& rig, const std::string& command_id) {
  Acquire acquire = rig.MakeAcquire("k", kAlice);
  acquire.min_hold = absl::Seconds(600);
  acquire.command_id = command_id;
  return acquire;
}

TEST(Retries, AGrantThatNobodyHeardLeavesNoMinHold) {
  for (const char* command_id : {"", "a-command-of-the-tests"}) {
    EngineRig rig;
    const Grant grant = rig.Take(1, WithMinHold(rig, command_id));
    rig.Do(Undo{{grant}});
    EXPECT_EQ(rig.OwnerOf("k"), "");
    rig.Take(2, rig.MakeAcquire("k", kBob));
  }
}

TEST(Retries, AGrantThatARetryHeardIsNotUndone) {
  EngineRig rig;
  const Grant grant = rig.Take(1, WithMinHold(rig, "a-command-of-the-tests"));
  rig.Take(2, WithMinHold(rig, "a-command-of-the-tests"));
  rig.Do(Undo{{grant}});
  EXPECT_EQ(rig.OwnerOf("k"), kAlice);
}

TEST(Retries, ACommandThatWasUndoneCanBeRunAgain) {
  EngineRig rig;
  const Grant grant = rig.Take(1, WithMinHold(rig, "a-command-of-the-tests"));
  rig.Do(Undo{{grant}});
  const Grant second = rig.Take(2, WithMinHold(rig, "a-command-of-the-tests"));
  EXPECT_GT(second.token, grant.token);
  EXPECT_EQ(second.hold_count, 1u);
  rig.Pass(absl::Minutes(6));  // the first run is forgotten, the second is not
}

// ---- more happened to a hold than its record in the store remembers

void NestOften(EngineRig& rig, uint64_t channel, const Acquire& acquire) {
  for (size_t n = 0; n < limits::kOpsPerHold; ++n) {
    rig.GiveUp(channel, rig.Take(channel, acquire));
  }
}

TEST(Retries, ABareReleaseWhoseAnswerWasLostIsDoneOnceHoweverMuchHappensMeanwhile) {
  EngineRig rig;
  const Grant grant = rig.Take(1, rig.MakeAcquire("k", kAlice));
  rig.Take(1, rig.MakeAcquire("k", kAlice));
  LoseTheAnswer(rig, 1, [&] { return rig.GiveUp(1, grant, "release-1"); });
  NestOften(rig, 1, rig.MakeAcquire("k", kAlice));
  const uint64_t again = rig.GiveUp(2, grant, "release-1");
  EXPECT_EQ(rig.Answer<ReleaseAnswer>(2, again)->remaining_count, 1u);
  EXPECT_EQ(rig.OwnerOf("k"), kAlice);
}

TEST(Retries, AReentryThatNobodyHeardIsUndoneHoweverMuchHappensMeanwhile) {
  EngineRig rig;
  const Grant first = rig.Take(1, rig.MakeAcquire("k", kAlice));
  Acquire unheard = rig.MakeAcquire("k", kAlice);
  unheard.command_id = "a-command-of-the-tests";
  const Grant second = rig.Take(1, unheard);
  NestOften(rig, 1, rig.MakeAcquire("k", kAlice));
  rig.Do(Undo{{second}});
  EXPECT_EQ(rig.Answer<ReleaseAnswer>(1, rig.GiveUp(1, first))->remaining_count, 0u);
  EXPECT_EQ(rig.OwnerOf("k"), "");
}

// The count of the second undo is known to the store only: its grant was never heard of here.
TEST(Retries, TwoUndoneAcquiresOfWhichOneWasNeverAnsweredLeaveNoHold) {
  EngineRig rig;
  rig.Open(1);
  const Grant first = rig.Take(1, rig.MakeAcquire("k", kAlice));
  rig.HoldUp();
  Acquire again = rig.MakeAcquire("k", kAlice);
  again.wait = absl::Seconds(5);
  const uint64_t asked = rig.Ask(1, again);
  rig.Down(/*carry_out=*/true);
  rig.Do(Undo{{first}});
  rig.Do(Cancel{{1, asked}});
  rig.LetGo();
  rig.Up();
  rig.Pass(absl::ZeroDuration());
  EXPECT_EQ(rig.OwnerOf("k"), "");
  EXPECT_EQ(rig.engine().status().holds, 0u);
}

TEST(Retries, ABareSetThatFailsGivesBackItsCountHoweverMuchHappensMeanwhile) {
  EngineRig rig;
  rig.Take(1, rig.MakeAcquire("b", kBob));
  const Grant first = rig.Take(1, rig.MakeAcquire("a", kAlice));
  AcquireAll all;
  all.keys = {{"a"}, {"b"}};
  all.ns = "default";
  all.owner = kAlice;
  all.lease = absl::Seconds(30);
  all.max_hold = absl::ZeroDuration();
  all.wait = absl::Milliseconds(150);
  const uint64_t asked = rig.Tell(2, all);
  NestOften(rig, 1, rig.MakeAcquire("a", kAlice));
  rig.Pass(absl::Seconds(1));
  EXPECT_TRUE(rig.Answer<NoneGranted>(2, asked).has_value());
  rig.GiveUp(1, first);
  EXPECT_EQ(rig.OwnerOf("a"), "");
}

// ---- what another copy has heard

TEST(Retries, ACancelledCopyOfASetTakesNothingFromWhoHeardIt) {
  EngineRig rig;
  AcquireAll all;
  all.keys = {{"a"}, {"b"}};
  all.ns = "default";
  all.owner = kAlice;
  all.lease = absl::Seconds(30);
  all.max_hold = absl::ZeroDuration();
  all.command_id = "a-command-of-the-tests";
  const auto first = rig.Answer<AllGranted>(1, rig.Tell(1, all));
  ASSERT_TRUE(first.has_value());
  const auto copy = rig.Answer<AllGranted>(2, rig.Tell(2, all));
  ASSERT_TRUE(copy.has_value());
  rig.Do(Undo{copy->grants});
  EXPECT_EQ(rig.OwnerOf("a"), kAlice);
  EXPECT_EQ(rig.OwnerOf("b"), kAlice);
}

TEST(Retries, ACancelledCopyTakesNothingThatAnotherDaemonGranted) {
  EngineRig rig;
  Acquire acquire = rig.MakeAcquire("k", kAlice);
  acquire.command_id = "a-command-of-the-tests";
  AcquireOp other;
  other.hold = HoldRef{{"default", "k"}, kAlice, "a-hold-of-another-daemon", "", 1};
  other.lease = absl::Seconds(30);
  other.op_id = "aa-command-of-the-tests";
  rig.table().Apply(StoreRequest{1, other}, rig.now());
  const Grant copy = rig.Take(1, acquire);
  EXPECT_EQ(copy.hold_id, "a-hold-of-another-daemon");
  rig.Do(Undo{{copy}});
  EXPECT_EQ(rig.OwnerOf("k"), kAlice);
}

TEST(Retries, ACancelledCopyOfWhichNothingIsKnownTakesOnlyWhatItselfWasGranted) {
  for (const bool other_daemon_ran_it : {true, false}) {
    EngineRig rig;
    Acquire acquire = rig.MakeAcquire("k", kAlice);
    acquire.command_id = "a-command-of-the-tests";
    acquire.wait = absl::Seconds(5);
    AcquireOp other;
    other.hold = HoldRef{{"default", "k"}, kAlice, "a-hold-of-another-daemon", "", 1};
    other.lease = absl::Seconds(30);
    other.op_id = "aa-command-of-the-tests";
    if (other_daemon_ran_it) rig.table().Apply(StoreRequest{1, other}, rig.now());
    rig.HoldUp();
    const uint64_t asked = rig.Ask(1, acquire);
    rig.Down(/*carry_out=*/true);
    rig.Do(Cancel{{1, asked}});
    rig.LetGo();
    rig.Up();
    rig.Pass(absl::ZeroDuration());
    EXPECT_EQ(rig.OwnerOf("k"), other_daemon_ran_it ? kAlice : "");
  }
}

TEST(Retries, AnUndoThatIsRefusedDoesNotTakeWhatTheRetryIsGranted) {
  EngineRig rig;
  rig.Open(1);
  Acquire acquire = rig.MakeAcquire("k", kAlice);
  acquire.command_id = "a-command-of-the-tests";
  rig.HoldUp();
  const uint64_t first = rig.Ask(1, acquire);
  rig.Down(/*carry_out=*/false);
  EXPECT_EQ(rig.Refused(1, first), Reason::kStoreUnreachable);
  rig.LetGo();
  rig.Refuse(
      [](const StoreRequest& request) { return std::holds_alternative<ReleaseOp>(request.op); });
  rig.Up();
  const uint64_t retry = rig.Ask(1, acquire);
  rig.AcceptAll();
  rig.Pass(absl::Seconds(1));
  const bool granted = rig.Answer<Grant>(1, retry).has_value();
  EXPECT_EQ(rig.OwnerOf("k"), granted ? kAlice : "");
  EXPECT_EQ(rig.engine().status().holds, granted ? 1u : 0u);
}

TEST(Retries, AMaxHoldBelowTheLeasesMarginIsGranted) {
  EngineRig rig;
  Acquire acquire = rig.MakeAcquire("k", kAlice);
  acquire.max_hold = absl::Milliseconds(300);
  EXPECT_LE(rig.Take(1, acquire).lease, absl::Milliseconds(300));
}

TEST(Retries, AnAttemptWhoseHoldMayBeOverIsNotRepeatedUnderItsId) {
  for (const bool long_outage : {false, true}) {
    EngineRig rig;
    rig.Open(1, absl::Minutes(10));
    Acquire acquire = rig.MakeAcquire("k", kAlice);
    acquire.wait = absl::Minutes(5);
    acquire.lease = absl::Seconds(20);
    rig.HoldUp();
    const uint64_t request = rig.Ask(1, acquire);
    const std::string first = std::get<AcquireOp>(rig.held_up().front().op).hold.hold_id;
    rig.Down(/*carry_out=*/true);
    rig.LetGo();
    rig.Pass(absl::Seconds(long_outage ? 40 : 5));
    rig.Up();
    const auto grant = rig.Answer<Grant>(1, request);
    ASSERT_TRUE(grant.has_value());
    EXPECT_EQ(grant->hold_count, 1u);
    EXPECT_EQ(grant->hold_id == first, !long_outage);
  }
}

TEST(Retries, AnUndoWhoseAnswerWasLostIsDoneWithBeforeTheNext) {
  EngineRig rig;
  rig.Open(1);
  const Grant first = rig.Take(1, rig.MakeAcquire("k", kAlice));
  const Grant second = rig.Take(1, rig.MakeAcquire("k", kAlice));
  rig.Take(1, rig.MakeAcquire("k", kAlice));
  rig.HoldUp();
  rig.Do(Undo{{first}});
  rig.Down(/*carry_out=*/true);
  rig.Do(Undo{{second}});
  rig.LetGo();
  rig.Up();
  rig.Pass(absl::Seconds(1));
  EXPECT_EQ(rig.OwnerOf("k"), kAlice);
}

bool IsFreeAfterUndo(int acquires) {
  EngineRig rig;
  rig.Open(1);
  Acquire acquire = rig.MakeAcquire("k", kAlice);
  acquire.min_hold = absl::Minutes(50);
  Grant grant;
  for (int i = 0; i < acquires; ++i) grant = rig.Take(1, acquire);
  for (int i = 1; i < acquires; ++i) rig.GiveUp(1, grant);
  const Release undo{{}, grant.name, grant.owner, grant.hold_id, "", false, /*undo=*/true};
  EXPECT_TRUE(rig.Answer<ReleaseAnswer>(1, rig.Tell(1, undo)).has_value());
  EXPECT_EQ(rig.OwnerOf("k"), "");
  return rig.Answer<Grant>(1, rig.Ask(1, rig.MakeAcquire("k", kBob))).has_value();
}

TEST(ReleaseWithUndo, DropsTheMinimumHold) { EXPECT_TRUE(IsFreeAfterUndo(1)); }

TEST(ReleaseWithUndo, KeepsTheMinimumHoldOfAHoldThatWasReentered) {
  EXPECT_FALSE(IsFreeAfterUndo(2));
}

}  // namespace
}  // namespace holdfast::engine
