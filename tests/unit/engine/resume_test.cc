// SPDX-License-Identifier: Apache-2.0
//
// Sessions that outlive their stream and resume at the same daemon.
#include "tests/unit/engine/resume_rig.h"

namespace holdfast::engine {
namespace {

TEST_F(Resume, KeepsWhatItHolds) {
  Open(1, 6);
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  Break(1);
  rig_.Pass(absl::Seconds(15));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  const SessionOpened opened = TakeUp(2, 6, {As(grant)});
  EXPECT_EQ(opened.session_id, kSession);
  ASSERT_EQ(opened.kept.size(), 1);
  EXPECT_EQ(opened.kept[0].token, grant.token);
  EXPECT_GT(opened.kept[0].lease, absl::Seconds(29));
  EXPECT_TRUE(opened.lost.empty());
  EXPECT_TRUE(rig_.Answer<ReleaseAnswer>(2, rig_.GiveUp(2, grant)).has_value());
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(Resume, ANestedReleaseKeepsAHoldWhoseReentryWasLost) {
  Open(1, 6);
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  const Release nested{{}, grant.name, grant.owner, grant.hold_id, "r1", /*nested=*/true};
  EXPECT_TRUE(rig_.Answer<ReleaseAnswer>(1, rig_.Tell(1, nested)).has_value());
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  rig_.GiveUp(1, grant);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(Resume, ALateCopyOfARefusedReentryIsNotGranted) {
  Open(1, 6);
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  Acquire reentry = rig_.MakeAcquire("k", kAlice);
  reentry.command_id = "c2";
  Break(1);
  TakeUp(2, 6, {As(grant)});
  rig_.RefuseAll();
  ASSERT_TRUE(rig_.Answer<absl::Status>(2, rig_.Ask(2, reentry)).has_value());
  rig_.AcceptAll();
  TakeUp(3, 6, {As(grant)});
  rig_.Ask(3, reentry);
  TakeUp(4, OfferedEpoch(6, 2), {As(grant)});
  rig_.GiveUp(4, grant);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(Resume, ARevocationCloseToTheMaxHoldIsReported) {
  Open(1, 6);
  Acquire acquire = rig_.MakeAcquire("k", kAlice);
  // The revocation moves the max hold by less than a renewal takes for a forced release.
  acquire.max_hold = *acquire.lease + SafetyMargin(*acquire.lease) * 3 / 4;
  const Grant grant = rig_.Take(1, acquire);
  Break(1);
  rig_.table().Apply(StoreRequest{1, ForceOp{grant.name, grant.hold_id}}, rig_.now());
  const SessionOpened opened = TakeUp(2, 6, {As(grant)});
  EXPECT_TRUE(opened.kept.empty());
  ASSERT_EQ(opened.lost.size(), 1);
  EXPECT_EQ(opened.lost[0].reason, LossReason::kForced);
}

TEST_F(Resume, AfterTheGraceAllIsLost) {
  Open(1, 6);
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  Break(1);
  rig_.Pass(kGrace - absl::Milliseconds(1));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  rig_.Pass(absl::Milliseconds(1));
  EXPECT_EQ(rig_.OwnerOf("k"), "");
  const SessionOpened opened = TakeUp(2, 6, {As(grant)});
  EXPECT_TRUE(opened.kept.empty());
  ASSERT_EQ(opened.lost.size(), 1);
  EXPECT_EQ(opened.lost[0].hold_id, grant.hold_id);
}

TEST_F(Resume, AnOrderlyEndFreesAtOnce) {
  Open(1, 6);
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  rig_.Do(ChannelClosed{1, StreamEnd::kFinished});
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(Resume, ASilentClientHasItsGraceFromItsLastPing) {
  Open(1, 6);
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  rig_.Pass(kGrace - absl::Milliseconds(1));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  rig_.Pass(absl::Milliseconds(1));
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(Resume, WhatTheClientDoesNotKnowOfIsGivenBack) {
  Open(1, 6);
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  const Grant known = rig_.Take(1, rig_.MakeAcquire("a", kAlice));
  Break(1);
  TakeUp(2, 6, {As(known)}, /*sends_again=*/false);
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  rig_.Do(Resumed{2});
  EXPECT_EQ(rig_.OwnerOf("k"), "");
  EXPECT_EQ(rig_.OwnerOf("a"), kAlice);
}

TEST_F(Resume, ACommandWhoseAnswerWasLostIsAnsweredAgain) {
  Open(1, 6);
  Acquire acquire = rig_.MakeAcquire("k", kAlice);
  acquire.command_id = "c1";
  const Grant grant = rig_.Take(1, acquire);
  Break(1);
  TakeUp(2, 6, {}, /*sends_again=*/false);
  const Grant again = rig_.Take(2, acquire);
  EXPECT_EQ(again.hold_id, grant.hold_id);
  EXPECT_EQ(again.hold_count, 1);
  rig_.Do(Resumed{2});
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

TEST_F(Resume, AWaiterKeepsItsPlaceIfItIsSentAgain) {
  rig_.Open(7);
  const Grant first = rig_.Take(7, rig_.MakeAcquire("k", kCarol));
  Open(1, 6);
  Acquire waits = rig_.MakeAcquire("k", kAlice);
  waits.wait = absl::Seconds(60);
  waits.command_id = "c1";
  rig_.Ask(1, waits);
  Acquire behind = rig_.MakeAcquire("k", kBob);
  behind.wait = absl::Seconds(60);
  rig_.Ask(7, behind);
  Break(1);
  TakeUp(2, 6, {}, /*sends_again=*/false);
  const uint64_t again = rig_.Ask(2, waits);
  rig_.Do(Resumed{2});
  rig_.GiveUp(7, first);
  EXPECT_TRUE(rig_.Answer<Grant>(2, again).has_value());
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

TEST_F(Resume, AWaiterThatIsNotSentAgainIsGone) {
  rig_.Open(7);
  const Grant first = rig_.Take(7, rig_.MakeAcquire("k", kCarol));
  Open(1, 6);
  Acquire waits = rig_.MakeAcquire("k", kAlice);
  waits.wait = absl::Seconds(60);
  rig_.Ask(1, waits);
  AcquireAll set = MakeSet({"a", "k"}, absl::Seconds(60), kAlice);
  rig_.Tell(1, set);
  Break(1);
  TakeUp(2, 6, {});
  rig_.GiveUp(7, first);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
  EXPECT_EQ(rig_.OwnerOf("a"), "");
}

TEST_F(Resume, OfTwoStreamsTheLaterWins) {
  Open(1, 6);
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  const SessionOpened opened = TakeUp(2, 6, {As(grant)});
  EXPECT_EQ(opened.kept.size(), 1);
  EXPECT_EQ(ReasonOf(rig_.Find<EndStream>(1)->status), Reason::kTakenOver);
  Break(1);  // which is no word of the session's any more
  rig_.Pass(absl::Seconds(9));
  rig_.Tell(2, Ping{});
  rig_.Pass(absl::Seconds(15));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

TEST_F(Resume, ARefusingStoreEndsTheStreamAndNothingElse) {
  Open(1, 6);
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  Break(1);
  rig_.RefuseAll();
  TakeUp(2, 6, {As(grant)});
  EXPECT_EQ(rig_.Count<SessionOpened>(2), 0);
  EXPECT_EQ(ReasonOf(rig_.Find<EndStream>(2)->status), Reason::kStoreRefused);
  rig_.AcceptAll();
  EXPECT_EQ(TakeUp(3, 6, {As(grant)}).kept.size(), 1);
}

TEST_F(Resume, AnAbandonedAttemptDoesNotDisplaceAConfirmedOne) {
  Open(1, 6);
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  TakeUp(2, 6, {As(grant)});
  rig_.Do(ConfirmResume{2});
  rig_.Take(2, rig_.MakeAcquire("a", kAlice));
  TakeUp(3, 6, {As(grant)});
  EXPECT_EQ(ReasonOf(rig_.Find<EndStream>(3).value_or(EndStream()).status), Reason::kTakenOver);
  EXPECT_EQ(rig_.Count<EndStream>(2), 0);
  EXPECT_EQ(rig_.OwnerOf("a"), kAlice);
}

TEST_F(Resume, ACloseSucceedsOnlyWhenTheStoreHasRecordedIt) {
  Open(1, 6);
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  Break(1);
  rig_.HoldUp();
  const uint64_t first = rig_.Tell(9, CloseSession{{}, kSession});
  rig_.Pass(absl::Seconds(3));
  EXPECT_EQ(rig_.Refused(9, first), Reason::kStoreUnreachable);
  const uint64_t second = rig_.Tell(10, CloseSession{{}, kSession});
  rig_.Pass(absl::Seconds(1));
  EXPECT_FALSE(rig_.Answer<CloseSessionAnswer>(10, second).has_value());
  rig_.LetGo();
  rig_.Pass(absl::Milliseconds(10));
  EXPECT_TRUE(rig_.Answer<CloseSessionAnswer>(10, second).has_value());
}

TEST_F(Resume, AHoldLeftByADrainKeepsTheGracePeriodOpen) {
  Open(1, 6);
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  Break(1);
  rig_.Do(Drain{rig_.now(), absl::Seconds(5)});
  rig_.Pass(absl::Seconds(1));
  rig_.engine().OnStoreEvent({StoreEvent::Kind::kForgot, {}, {}, ""}, rig_.now());
  const Output out = rig_.engine().TakeOutput();
  EXPECT_EQ(std::get<ReclaimedOp>(out.requests.at(0).op).unclaimed_for, absl::Seconds(29));
}

TEST_F(Resume, ADrainLeavesItToTheNextDaemon) {
  Open(1, 6);
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  rig_.Open(7);
  rig_.Take(7, rig_.MakeAcquire("a", kBob));
  rig_.Do(Drain{rig_.now(), absl::Seconds(5)});
  EXPECT_TRUE(rig_.Find<Draining>(1).has_value());
  EXPECT_EQ(rig_.Count<DrainDone>(0), 0);
  rig_.Pass(absl::Seconds(7));
  EXPECT_EQ(ReasonOf(rig_.Find<EndStream>(1)->status), Reason::kDraining);
  EXPECT_EQ(rig_.Count<Lost>(1), 0);
  EXPECT_EQ(rig_.Count<Lost>(7), 1);
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

TEST_F(Resume, AtADrainWithoutItsClientItHoldsNothingUp) {
  Open(1, 6);
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  Break(1);
  rig_.Do(Drain{rig_.now(), absl::Seconds(5)});
  EXPECT_EQ(rig_.Count<DrainDone>(0), 1);
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

TEST_F(Resume, TheStoreIsToldThatASessionHasOnlyTimedOut) {
  Open(1, 6);
  rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  Break(1);
  rig_.Pass(kGrace - absl::Seconds(1));
  rig_.HoldUp();
  rig_.Pass(absl::Seconds(2));
  EXPECT_EQ(std::ranges::count_if(rig_.held_up(),
                                  [](const StoreRequest& request) {
                                    const auto* release = std::get_if<ReleaseOp>(&request.op);
                                    return release != nullptr && release->timed_out;
                                  }),
            1);
}

}  // namespace
}  // namespace holdfast::engine
