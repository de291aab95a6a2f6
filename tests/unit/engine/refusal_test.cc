// SPDX-License-Identifier: Apache-2.0
//
// A store that refuses is not gone, and its refusal is no answer: what is owed is asked again, who
// waits goes on waiting.
#include "absl/strings/match.h"
#include "tests/unit/engine/engine_rig.h"

namespace holdfast::engine {
namespace {

constexpr StoreFailureKind kTemporary[] = {StoreFailureKind::kRefused,
                                           StoreFailureKind::kOutOfMemory};

bool IsRelease(const StoreRequest& request) {
  return std::holds_alternative<ReleaseOp>(request.op);
}

TEST(Refusal, AGiveBackIsRepeatedUntilItIsDone) {
  for (const StoreFailureKind kind : kTemporary) {
    EngineRig rig;
    rig.Open(1);
    Acquire acquire = rig.MakeAcquire("k", kAlice);
    acquire.lease = absl::Seconds(60);
    rig.Take(1, acquire);
    rig.Refuse(IsRelease, kind);
    rig.Do(ChannelClosed{1, StreamEnd::kByClient});
    rig.Pass(absl::Milliseconds(500));
    EXPECT_EQ(rig.OwnerOf("k"), kAlice);
    rig.AcceptAll();
    rig.Pass(absl::Seconds(3));
    EXPECT_EQ(rig.OwnerOf("k"), "");
  }
}

TEST(Refusal, WhatIsOwedIsAskedForLessAndLessOften) {
  EngineRig rig;
  rig.Open(1);
  rig.Take(1, rig.MakeAcquire("k", kAlice));
  rig.Refuse(IsRelease);
  rig.Do(ChannelClosed{1, StreamEnd::kByClient});
  rig.Pass(absl::Seconds(30));
  EXPECT_GE(rig.refusals(), 15);
  EXPECT_LE(rig.refusals(), 25);
  rig.Pass(absl::Seconds(200));  // the hold cannot live there any more
  const int64_t asked = rig.refusals();
  rig.Pass(absl::Seconds(200));
  EXPECT_EQ(rig.refusals(), asked);
}

TEST(Refusal, AReleaseIsRepeatedSoonWhereSomebodyWaits) {
  EngineRig rig;
  rig.Open(1);
  rig.Open(2);
  const Grant grant = rig.Take(1, rig.MakeAcquire("k", kAlice));
  Acquire waiting = rig.MakeAcquire("k", kBob);
  waiting.wait = absl::Minutes(1);
  rig.Ask(2, waiting);
  rig.Refuse(IsRelease);  // the waiter's attempt, which goes with it, is answered: busy
  rig.GiveUp(1, grant);
  rig.Pass(absl::Milliseconds(500));
  rig.AcceptAll();
  rig.Pass(absl::Seconds(1));
  EXPECT_EQ(rig.OwnerOf("k"), kBob);
}

TEST(Refusal, AHoldThatIsGivenBackIsRenewedNoMore) {
  EngineRig rig;
  rig.Open(1);
  rig.Take(1, rig.MakeAcquire("k", kAlice));
  rig.Refuse(IsRelease);
  rig.Do(ChannelClosed{1, StreamEnd::kByClient});
  rig.Pass(absl::Seconds(29));
  EXPECT_EQ(rig.renewals(), 0);
  rig.Pass(absl::Seconds(2));
  EXPECT_EQ(rig.OwnerOf("k"), "");
}

TEST(Refusal, ASetThatFailedKeepsNoneOfItsKeys) {
  EngineRig rig;
  rig.Open(1);
  rig.Open(2);
  rig.Take(2, rig.MakeAcquire("b", kBob));
  AcquireAll all;
  all.ns = "default";
  all.keys = {{"a"}, {"b"}};
  all.owner = kAlice;
  all.lease = absl::Seconds(2);
  all.max_hold = absl::ZeroDuration();
  rig.Refuse(IsRelease);
  rig.Tell(1, all);
  EXPECT_EQ(rig.OwnerOf("a"), kAlice);
  // The session goes on living, and what it cannot name is not renewed.
  for (int i = 0; i < 3; ++i) {
    rig.Pass(absl::Milliseconds(900));
    rig.Tell(1, Ping{});
  }
  EXPECT_EQ(rig.OwnerOf("a"), "");
}

TEST(Refusal, AWaiterWaitsOnAndGetsTheKeyWhenTheStoreTakesItAgain) {
  EngineRig rig;
  rig.Open(1);
  Acquire acquire = rig.MakeAcquire("k", kAlice);
  acquire.wait = absl::Seconds(9);
  rig.RefuseAll();
  const uint64_t request = rig.Ask(1, acquire);
  rig.Pass(absl::Seconds(2));
  EXPECT_EQ(rig.Answers(1, request), 0);
  rig.AcceptAll();
  rig.Pass(absl::Seconds(3));
  EXPECT_TRUE(rig.Answer<Grant>(1, request).has_value());
}

TEST(Refusal, AWaitThatRunsOutMeanwhileEndsWithTheStoresReason) {
  EngineRig rig;
  rig.Open(1);
  Acquire acquire = rig.MakeAcquire("k", kAlice);
  acquire.wait = absl::Seconds(5);
  rig.RefuseAll();
  const uint64_t request = rig.Ask(1, acquire);
  rig.Pass(absl::Milliseconds(4999));
  EXPECT_EQ(rig.Answers(1, request), 0);
  rig.Pass(absl::Milliseconds(1));
  EXPECT_EQ(rig.Refused(1, request), Reason::kStoreRefused);
  const auto status = rig.Answer<absl::Status>(1, request);
  EXPECT_EQ(status->code(), absl::StatusCode::kUnavailable);
  EXPECT_TRUE(absl::StrContains(status->message(), "NOREPLICAS")) << *status;
}

TEST(Refusal, WhoDoesNotWaitIsToldAtOnceAlsoWhileAnEarlierStepIsRepeated) {
  EngineRig rig;
  rig.Open(1);
  rig.Open(2);
  rig.Take(1, rig.MakeAcquire("k", kAlice));
  rig.RefuseAll();
  rig.Do(ChannelClosed{1, StreamEnd::kByClient});
  EXPECT_EQ(rig.Refused(2, rig.Ask(2, rig.MakeAcquire("k", kBob))), Reason::kStoreRefused);
  rig.Pass(absl::Seconds(4));  // far into the pauses between two tries
  EXPECT_EQ(rig.Refused(2, rig.Ask(2, rig.MakeAcquire("k", kBob))), Reason::kStoreRefused);
  rig.AcceptAll();
  rig.Take(2, rig.MakeAcquire("k", kBob));
}

TEST(Refusal, WhoDoesNotWaitBehindAWaiterIsToldOfTheStoreToo) {
  EngineRig rig;
  rig.Open(1);
  Acquire waiting = rig.MakeAcquire("k");
  waiting.wait = absl::Seconds(9);
  rig.RefuseAll();
  rig.Ask(1, waiting);
  EXPECT_EQ(rig.Refused(1, rig.Ask(1, rig.MakeAcquire("k"))), Reason::kStoreRefused);
}

TEST(Refusal, AReleaseIsOwedAndItsCallerTold) {
  EngineRig rig;
  rig.Open(1);
  const Grant grant = rig.Take(1, rig.MakeAcquire("k", kAlice));
  rig.Refuse(IsRelease);
  EXPECT_EQ(rig.Refused(1, rig.GiveUp(1, grant)), Reason::kStoreRefused);
  rig.AcceptAll();
  rig.Pass(absl::Seconds(1));
  EXPECT_EQ(rig.OwnerOf("k"), "");
  EXPECT_FALSE(rig.Find<Lost>(1).has_value());
}

TEST(Refusal, AClosedSessionEndsThoughNothingCanBeGivenBack) {
  EngineRig rig;
  const std::string session = rig.Open(1);
  rig.Take(1, rig.MakeAcquire("k", kAlice));
  rig.RefuseAll();
  CloseSession close;
  close.session_id = session;
  rig.Tell(9, close);
  for (int i = 0; i < 8; ++i) {
    rig.Pass(absl::Seconds(4));
    rig.Tell(1, Ping{});
  }
  EXPECT_TRUE(rig.Find<EndStream>(1).has_value());
  EXPECT_EQ(rig.engine().status().sessions, 0);
}

TEST(Refusal, WhereNoLockIsStoredAnyMoreTheHoldIsLost) {
  EngineRig rig;
  rig.Open(1);
  rig.Take(1, rig.MakeAcquire("k", kAlice));
  rig.Refuse([](const StoreRequest&) { return true; }, StoreFailureKind::kWrongType);
  rig.Pass(absl::Seconds(5));
  rig.Tell(1, Ping{});
  rig.Pass(absl::Seconds(5));
  ASSERT_TRUE(rig.Find<Lost>(1).has_value());
  EXPECT_EQ(rig.Find<Lost>(1)->reason, LossReason::kStoreLostIt);
}

uint64_t WaitHalfASecond(EngineRig& rig) {
  Acquire acquire = rig.MakeAcquire("k");
  acquire.wait = absl::Milliseconds(500);
  return rig.Ask(1, acquire);
}

TEST(Refusal, AWaitThatEndsWithoutTheStoresResponseIsNotBusy) {
  EngineRig rig;
  rig.Open(1);
  rig.HoldUp();
  const uint64_t first = WaitHalfASecond(rig);
  const uint64_t second = WaitHalfASecond(rig);
  rig.Pass(absl::Milliseconds(600));
  EXPECT_EQ(rig.Refused(1, first), Reason::kStoreUnreachable);
  EXPECT_EQ(rig.Refused(1, second), Reason::kStoreUnreachable);
  rig.LetGo();
  EXPECT_EQ(rig.OwnerOf("k"), "");
}

TEST(Refusal, ATryAcquireBehindAnUnansweredWaiterSharesItsFate) {
  EngineRig rig;
  rig.Open(1);
  rig.HoldUp();
  WaitHalfASecond(rig);
  const uint64_t attempt = rig.Ask(1, rig.MakeAcquire("k"));
  rig.Down(/*carry_out=*/false);
  EXPECT_EQ(rig.Refused(1, attempt), Reason::kStoreUnreachable);
}

TEST(Refusal, AWaitThatEndsDuringAHandoffIsBusyUnlessTheStoreHasFallenSilent) {
  EngineRig rig;
  rig.Open(1);
  const Grant grant = rig.Take(1, rig.MakeAcquire("k", kAlice));
  const uint64_t early = WaitHalfASecond(rig);
  Acquire patient = rig.MakeAcquire("k");
  patient.wait = absl::Seconds(2);
  const uint64_t late = rig.Ask(1, patient);
  rig.HoldUp();
  rig.GiveUp(1, grant);
  rig.Pass(absl::Milliseconds(2100));
  EXPECT_TRUE(rig.Answer<NotAcquired>(1, early).has_value());
  EXPECT_EQ(rig.Refused(1, late), Reason::kStoreUnreachable);
}

}  // namespace
}  // namespace holdfast::engine
