// SPDX-License-Identifier: Apache-2.0
//
// Sessions that outlive their stream and resume at another daemon.
#include "tests/unit/engine/resume_rig.h"

namespace holdfast::engine {
namespace {

TEST_F(ResumeElsewhere, TakesItsHoldsUp) {
  const Granted taken = TakeElsewhere("k", 6);
  rig_.Pass(absl::Seconds(25));
  const SessionOpened opened = TakeUp(1, 6, {Known("k"), Known("a")});
  ASSERT_EQ(opened.kept.size(), 1);
  EXPECT_EQ(opened.kept[0].token, taken.token);
  EXPECT_EQ(opened.lost.size(), 1);
  EXPECT_FALSE(ReleasesElsewhere("k", 6));
  rig_.Do(ConfirmResume{1});
  rig_.Tell(1, Ping{});
  rig_.Pass(absl::Seconds(8));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);  // renewed in time, though little was left
  Break(1);
  rig_.Pass(kGrace);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

// The client counts the TTL from its `open`, and would lose its locks before the first pong.
TEST_F(ResumeElsewhere, AResumeThatTakesNearlyTheTtlMustBeRepeated) {
  TakeElsewhere("k", 6);
  const auto resume = [&](uint64_t channel, absl::Duration store_delay, bool survives_breaks) {
    OpenSession open;
    open.detachable = open.resume = true;
    open.survives_breaks = survives_breaks;
    open.ttl = absl::Seconds(10);
    open.session_id = kSession;
    open.earlier_epoch = 6;
    open.epoch = OfferedEpoch(6, static_cast<uint32_t>(channel));
    open.known = {Known("k")};
    rig_.HoldUp();
    rig_.OpenAs(channel, std::move(open));
    rig_.Pass(store_delay);
    rig_.LetGo();
    return rig_.Find<SessionOpened>(channel);
  };
  for (const uint64_t channel : {1U, 2U}) {
    EXPECT_FALSE(resume(channel, absl::Milliseconds(9700), channel == 1).has_value());
    EXPECT_EQ(ReasonOf(rig_.Find<EndStream>(channel).value_or(EndStream()).status),
              Reason::kStoreUnreachable);
    EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  }
  EXPECT_EQ(resume(3, absl::Seconds(8), true).value_or(SessionOpened()).kept.size(), 1);
}

TEST_F(ResumeElsewhere, AnUnansweredCommandFindsWhatItGot) {
  TakeElsewhere("k", 6, "ac1");
  TakeUp(1, 6, {}, /*sends_again=*/false);
  Acquire acquire = rig_.MakeAcquire("k", kAlice);
  acquire.command_id = "c1";
  const Grant grant = rig_.Take(1, acquire);
  EXPECT_EQ(grant.hold_count, 1);
  rig_.Do(Resumed{1});
  EXPECT_TRUE(rig_.Answer<ReleaseAnswer>(1, rig_.GiveUp(1, grant)).has_value());
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(ResumeElsewhere, AFailedMultiKeyAcquireKeepsNoKeyOfItsFirstAttempt) {
  TakeElsewhere("a", 6, "sc1");
  rig_.Take(9, rig_.MakeAcquire("b", kCarol));
  TakeUp(1, 6, {}, /*sends_again=*/false);
  rig_.Do(ConfirmResume{1});
  AcquireAll all;
  all.ns = "default";
  all.keys = {{"a"}, {"b"}};
  all.owner = kAlice;
  all.command_id = "c1";
  EXPECT_TRUE(rig_.Answer<NoneGranted>(1, rig_.Tell(1, all)).has_value());
  EXPECT_EQ(rig_.OwnerOf("a"), "");
}

TEST_F(ResumeElsewhere, WaitersStandWhereTheyStood) {
  uint64_t last_channel = 20;
  for (const Ordering ordering : {Ordering::kFifo, Ordering::kBarging}) {
    rig_.Pass(absl::Minutes(2));
    const uint64_t other = ++last_channel;
    rig_.Open(other);
    const Grant first = rig_.Take(other, rig_.MakeAcquire("k", kCarol));
    const auto wait = [&](uint64_t channel, const std::string& owner, int waited) {
      Acquire acquire = rig_.MakeAcquire("k", owner);
      acquire.wait = absl::Seconds(60);
      acquire.ordering = ordering;
      acquire.waited_before = absl::Seconds(waited);
      return rig_.Ask(channel, acquire);
    };
    const uint64_t newcomer = wait(other, kBob, 0);
    const uint64_t mine = ++last_channel;
    TakeUp(mine, 6, {}, /*sends_again=*/false);
    const std::string owners[] = {std::string(20, 'x'), std::string(20, 'y'), std::string(20, 'z')};
    const uint64_t second = wait(mine, owners[0], 20);
    const uint64_t third = wait(mine, owners[1], 10);
    const uint64_t earliest = wait(mine, owners[2], 30);
    rig_.Do(Resumed{mine});
    rig_.Do(ConfirmResume{mine});
    rig_.GiveUp(other, first);
    for (const uint64_t request : {earliest, second, third}) {
      const auto grant = rig_.Answer<Grant>(mine, request);
      ASSERT_TRUE(grant.has_value());
      rig_.GiveUp(mine, *grant);
    }
    const auto last = rig_.Answer<Grant>(other, newcomer);
    ASSERT_TRUE(last.has_value());
    rig_.GiveUp(other, *last);
    rig_.Do(ChannelClosed{mine, StreamEnd::kFinished});
  }
}

TEST_F(ResumeElsewhere, OnlyWhoCanComeBackMayHaveWaitedBefore) {
  rig_.Open(7);
  Acquire acquire = rig_.MakeAcquire("k", kAlice);
  acquire.waited_before = absl::Seconds(1);
  EXPECT_EQ(rig_.Refused(7, rig_.Ask(7, acquire)), Reason::kInvalidField);
}

TEST_F(ResumeElsewhere, ComingBackItFindsWhatItTookThere) {
  Open(1, 6);
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("a", kAlice));
  Break(1);
  TakeElsewhere("k", 20);  // and gave the first one back
  ReleaseOp there;
  there.hold = HoldRef{{"default", "a"}, kAlice, grant.hold_id, kSession, 6};
  there.kind = ReleaseKind::kAll;
  rig_.table().Apply(StoreRequest{1, there}, rig_.now());
  const SessionOpened opened = TakeUp(2, 20, {Known("k")});
  EXPECT_EQ(opened.kept.size(), 1);
  rig_.Pass(absl::Seconds(1));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
}

TEST_F(ResumeElsewhere, ATakeoverDoesNotOvertakeAReleaseOfItsHold) {
  Open(1, 6);
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  rig_.HoldUp();
  Break(1);
  rig_.Pass(kGrace + absl::Seconds(1));  // the session expires, and its release is pending
  TakeUp(2, 6, {As(grant)});
  EXPECT_TRUE(absl::IsUnavailable(rig_.Find<EndStream>(2).value_or(EndStream()).status));
  rig_.LetGo();
  const SessionOpened opened = TakeUp(3, 6, {As(grant)});
  EXPECT_TRUE(opened.kept.empty());
  EXPECT_EQ(opened.lost.size(), 1);
}

TEST_F(ResumeElsewhere, ATakeoverThatOutlivesItsStreamIsRepeatedByTheNextResume) {
  TakeElsewhere("k", 6);
  rig_.HoldUp();
  TakeUp(1, 6, {Known("k")});
  Break(1);
  rig_.LetGo();
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  EXPECT_EQ(TakeUp(2, 6, {Known("k")}).kept.size(), 1);
  rig_.Do(ConfirmResume{2});
  EXPECT_FALSE(ReleasesElsewhere("k", 6));
}

// The client has confirmed a resume at another daemon, and an attempt that it abandoned arrives
// here.
TEST_F(ResumeElsewhere, WhatAnotherDaemonHasTakenUpIsLostHere) {
  Open(1, 6);
  const Grant grant = rig_.Take(1, rig_.MakeAcquire("k", kAlice));
  Break(1);
  AcquireOp there;
  there.hold = HoldRef{{"default", "k"}, kAlice, grant.hold_id, kSession, 8};
  there.operation = operation::Replay{};
  ASSERT_TRUE(std::holds_alternative<Granted>(
      rig_.table().Apply(StoreRequest{1, there}, rig_.now()).result));
  const SessionOpened opened = TakeUp(2, 6, {As(grant)});
  EXPECT_TRUE(opened.kept.empty());
  ASSERT_EQ(opened.lost.size(), 1);
  EXPECT_EQ(opened.lost[0].reason, LossReason::kTakenOver);
}

TEST_F(ResumeElsewhere, AnUnconfirmedTakeoverNeitherFreesNorProlongsAHold) {
  TakeElsewhere("k", 6);
  TakeUp(1, 6, {Known("k")});
  rig_.Do(ChannelClosed{1, StreamEnd::kFinished});
  rig_.Pass(absl::Milliseconds(29'999));
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  rig_.Pass(absl::Milliseconds(1));
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(ResumeElsewhere, AMissedFeedAfterAnUnconfirmedResumeRevokesOnlyWhatNobodyConfirmed) {
  std::vector<KnownHold> known = {Known("a"), Known("k")};
  for (KnownHold& hold : known) {
    TakeElsewhere(hold.name.key, 6);
    hold.feed = absl::Seconds(1);
  }
  TakeUp(1, 6, known);
  Break(1);
  TakeElsewhere("a", OfferedEpoch(6, 9));  // by another attempt, which the client confirmed
  rig_.Pass(absl::Seconds(2));
  EXPECT_EQ(TakeElsewhere("k", 100).revoked, LossReason::kFeedMissed);
  EXPECT_EQ(TakeElsewhere("a", 100).revoked, std::nullopt);
}

TEST_F(ResumeElsewhere, ACloseEndsAHoldThatAnotherDaemonTookOverMeanwhile) {
  TakeElsewhere("k", 6);
  TakeUp(1, 6, {Known("k")});
  Break(1);
  rig_.HoldUp();
  rig_.Tell(9, CloseSession{{}, kSession});
  TakeElsewhere("k", 100);
  rig_.LetGo();
  EXPECT_EQ(TakeElsewhere("k", 100).revoked, LossReason::kSessionClosed);
}

TEST_F(ResumeElsewhere, ASessionLeaseAboveThisDaemonsMaximumIsCapped) {
  TakeElsewhere("k", 6);
  OpenSession open;
  open.reconnect_grace = kGrace;
  open.session_id = kSession;
  open.epoch = OfferedEpoch(6, 1);
  open.resume = true;
  open.earlier_epoch = 6;
  open.known = {Known("k")};
  open.lease = EngineOptions().max_lease * 2;
  rig_.OpenAs(1, std::move(open));
  const std::optional<SessionOpened> opened = rig_.Find<SessionOpened>(1);
  ASSERT_TRUE(opened.has_value());
  EXPECT_EQ(opened->kept.size(), 1);
  EXPECT_EQ(opened->lease, EngineOptions().max_lease);
}

TEST_F(ResumeElsewhere, AGrantThatCrossesTheConfirmationIsFencedAtOnce) {
  TakeUp(1, 6, {});
  rig_.HoldUp();
  rig_.Ask(1, rig_.MakeAcquire("k", kAlice));
  rig_.Do(ConfirmResume{1});
  rig_.LetGo();
  rig_.Pass(absl::Milliseconds(1));
  EXPECT_EQ(rig_.table().Find({"default", "k"})->holds[0].epoch, OfferedEpoch(6, 1));
}

TEST_F(ResumeElsewhere, AGrantRequestedBeforeTheResumeIsFencedToo) {
  TakeUp(1, 6, {});
  rig_.Do(ConfirmResume{1});
  Acquire acquire = rig_.MakeAcquire("k", kAlice);
  acquire.command_id = "pending";
  rig_.HoldUp();
  rig_.Ask(1, acquire);
  TakeUp(2, OfferedEpoch(6, 1), {}, /*sends_again=*/false);
  rig_.Ask(2, acquire);
  rig_.Do(Resumed{2});
  rig_.Do(ConfirmResume{2});
  rig_.LetGo();
  rig_.Pass(absl::Milliseconds(1));
  const auto* record = rig_.table().Find({"default", "k"});
  ASSERT_NE(record, nullptr);
  EXPECT_EQ(record->holds[0].epoch, OfferedEpoch(OfferedEpoch(6, 1), 2));
}

// A primary that missed the renewals has less of the lease than the client has.
TEST_F(ResumeElsewhere, AHoldTakenOverWithinTheSafetyMarginIsReportedLost) {
  KnownHold known = Known("k");
  known.valid = ValidGrant{.token = TakeElsewhere("k", 6).token};
  rig_.Pass(absl::Seconds(30) - absl::Milliseconds(20));
  rig_.HoldUp();
  TakeUp(1, 6, {known});
  rig_.LetGoRoundTrip();
  rig_.Pass(absl::Milliseconds(1));
  rig_.LetGo();
  const SessionOpened opened = rig_.Find<SessionOpened>(1).value_or(SessionOpened());
  EXPECT_TRUE(opened.kept.empty());
  ASSERT_EQ(opened.lost.size(), 1);
  EXPECT_EQ(opened.lost[0].reason, LossReason::kLeaseExpired);
}

TEST_F(ResumeElsewhere, AHoldKeepsItsOwnLease) {
  TakeElsewhere("k", 6);
  KnownHold known = Known("k");
  known.lease = absl::Seconds(50);
  EXPECT_EQ(TakeUp(1, 6, {known}).kept.at(0).lease, absl::Seconds(50));
}

}  // namespace
}  // namespace holdfast::engine
