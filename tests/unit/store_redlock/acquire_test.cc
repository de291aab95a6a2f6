// SPDX-License-Identifier: Apache-2.0
//
// Who gets a key from servers of which some are silent, dead, unwilling or taken; and his token.
#include <set>

#include "tests/unit/store_redlock/rig.h"

namespace holdfast::redlock {
namespace {

using Mood = FakeServer::Mood;
using AcquireTest = RedlockRig;

TEST_F(AcquireTest, AllServersHaveTheHoldUnderOneTokenWhichIsTheGreatestOfTheirs) {
  const Granted granted = Ask<Granted>(Take(Hold("a")));
  EXPECT_EQ(granted.lease_remaining, absl::Seconds(30));
  EXPECT_EQ(Holding(Hold("a")), kServers);
  for (FakeServer* server : servers_)
    EXPECT_EQ(server->Look({"default", "k"}).token, granted.token);
}

TEST_F(AcquireTest, TwoSilentServersDelayNothing) {
  servers_[0]->Be(Mood::kSilent);
  servers_[3]->Be(Mood::kDeaf);
  Ask<Granted>(Take(Hold("a")));
  EXPECT_EQ(Ask<Renewed>(RenewOp{Hold("a"), absl::Seconds(40)}).lease_remaining, absl::Seconds(40));
  EXPECT_TRUE(Ask<Released>(Give(Hold("a"))).freed);
}

TEST_F(AcquireTest, ALateGrantIsKeptUnderTheAgreedToken) {
  servers_[4]->Be(Mood::kDeaf);  // the one whose clock is furthest ahead
  const Granted granted = Ask<Granted>(Take(Hold("a")));
  servers_[4]->Be(Mood::kFine);
  store_->Flush();
  EXPECT_EQ(Holding(Hold("a")), kServers);
  EXPECT_EQ(servers_[4]->Look({"default", "k"}).token, granted.token);
}

TEST_F(AcquireTest, WhatLessThanAQuorumGrantsIsUndoneAlsoWhereTheGrantIsLate) {
  for (const size_t i : {0, 1, 2}) servers_[i]->Do(Take(Hold("other")));
  servers_[3]->Be(Mood::kDeaf);
  const Busy busy = Ask<Busy>(Take(Hold("a")));
  ASSERT_EQ(busy.holders.size(), 1u);
  EXPECT_EQ(busy.holders[0].owner, "other");
  EXPECT_EQ(busy.free_in, absl::Seconds(30)) << "a quorum is somebody's";
  servers_[3]->Be(Mood::kFine);
  EXPECT_EQ(Holding(Hold("a")), 0u);
}

TEST_F(AcquireTest, AnUndoThatIsRefusedIsRepeatedUntilItIsDone) {
  for (const size_t i : {0, 1, 2}) servers_[i]->Do(Take(Hold("other")));
  servers_[3]->Be(Mood::kSilent);
  Submit(Take(Hold("a")));
  servers_[3]->Be(Mood::kRefuses);
  Submit(Take(Hold("b")));
  servers_[3]->Do(Take(Hold("a")));  // as if the undo had been refused and the grant had not
  servers_[3]->Be(Mood::kFine);
  Pass(absl::Seconds(5));
  EXPECT_EQ(Holding(Hold("b")), 0u);
}

TEST_F(AcquireTest, WhoSplitTheVotesTryAgainSoonAndNotAtOneTime) {
  for (const size_t i : {0, 1}) servers_[i]->Do(Take(Hold("b")));
  servers_[2]->Do(Take(Hold("c")));
  std::set<absl::Duration> pauses;
  for (int i = 0; i < 10; ++i) pauses.insert(Ask<Busy>(Take(Hold("a"))).free_in);
  EXPECT_GT(pauses.size(), 5u);
  EXPECT_LE(*pauses.rbegin(), absl::Milliseconds(50));
  EXPECT_EQ(Holding(Hold("a")), 0u);
}

TEST_F(AcquireTest, ASilentServerThatDecidesIsNotWaitedForLong) {
  for (const size_t i : {0, 1}) servers_[i]->Do(Take(Hold("other")));
  servers_[2]->Be(Mood::kSilent);
  const uint64_t id = Submit(Take(Hold("a")));
  EXPECT_FALSE(Answered(id)) << "it may make a quorum";
  Pass(absl::Milliseconds(150));
  AnswerTo<Busy>(id);
  servers_[2]->Be(Mood::kFine);
  store_->Flush();
  EXPECT_EQ(Holding(Hold("a")), 0u);
}

TEST_F(AcquireTest, TokensGrowWhicheverServersAnswer) {
  int64_t last = 0;
  for (size_t round = 0; round < 50; ++round) {
    // Two others are away each time; between them are those whose clocks are ahead.
    const size_t away[] = {round % kServers, (round * 3 + 1) % kServers};
    for (const size_t i : away) servers_[i]->Be(Mood::kDeaf);
    const HoldRef hold = Hold(absl::StrCat("owner-", round));
    const Granted granted = Ask<Granted>(Take(hold));
    EXPECT_GT(granted.token, last);
    last = granted.token;
    Ask<Released>(Give(hold));
    for (const size_t i : away) servers_[i]->Be(Mood::kFine);
    store_->Flush();
  }
}

TEST_F(AcquireTest, AReaderWhoCrossesTheFirstOnesSecondRoundHasItsToken) {
  // Another daemon's reader is granted the key at three servers, and has not agreed on a token.
  AcquireOp first = Take(Hold("a"), Mode::kShared);
  first.operation = operation::Acquire{{}, /*will_agree=*/true};
  for (const size_t i : {2, 3, 4}) servers_[i]->Do(first);
  const Busy busy = Ask<Busy>(Take(Hold("b"), Mode::kShared));
  EXPECT_LE(busy.free_in, absl::Milliseconds(50)) << "that is settled soon";
  const int64_t token = servers_[4]->Look({"default", "k"}).token;
  RenewOp agree{Hold("a"), absl::ZeroDuration(), Mode::kShared};
  agree.agreed = Agreed{token, 1};
  for (const size_t i : {2, 3, 4}) servers_[i]->Do(agree);
  // Two servers grant it a token of their own.
  for (const size_t i : {0, 1}) walls_[i].millis += 100'000;
  EXPECT_EQ(Ask<Granted>(Take(Hold("b"), Mode::kShared)).token, token);
  EXPECT_EQ(Ask<Granted>(Take(Hold("c"), Mode::kShared)).token, token);
}

TEST_F(AcquireTest, AReaderLeftOnAMinorityDoesNotPassOnItsOldToken) {
  servers_[0]->Do(Take(Hold("stray"), Mode::kShared));
  for (FakeWallClock& wall : walls_) wall.millis += 100'000;
  const int64_t writer = Ask<Granted>(Take(Hold("a"))).token;
  Ask<Released>(ReleaseOp{Hold("a"), ReleaseKind::kOne, "release"});
  EXPECT_GT(Ask<Granted>(Take(Hold("b"), Mode::kShared)).token, writer);
}

TEST_F(AcquireTest, PermitsAreRefusedWithTheReason) {
  AcquireOp op = Take(Hold("a"), Mode::kPermit);
  op.limit = 3;
  const StoreFailure failure = Ask<StoreFailure>(op);
  EXPECT_EQ(failure.kind, StoreFailureKind::kUnsupportedMode);
  EXPECT_NE(failure.message.find("PERMIT"), std::string::npos);
  EXPECT_EQ(servers_[0]->asked, 0u);
}

TEST_F(AcquireTest, ServersThatRefuseAreNamedWhereTheyAreTooMany) {
  for (const size_t i : {0, 1}) servers_[i]->Be(Mood::kRefuses);
  Ask<Granted>(Take(Hold("a")));
  servers_[2]->Be(Mood::kRefuses);
  const StoreFailure failure = Ask<StoreFailure>(Take(Hold("b", "k2")));
  EXPECT_EQ(failure.kind, StoreFailureKind::kRefused);
  EXPECT_NE(failure.message.find("3 of 5"), std::string::npos) << failure.message;
  EXPECT_NE(failure.message.find("READONLY"), std::string::npos) << failure.message;
  EXPECT_EQ(Holding(Hold("b", "k2")), 0u);
}

}  // namespace
}  // namespace holdfast::redlock
