// SPDX-License-Identifier: Apache-2.0
//
// Holds while servers die, forget and come back.
#include "tests/unit/store_redlock/rig.h"

namespace holdfast::redlock {
namespace {

using Mood = FakeServer::Mood;
using FailureTest = RedlockRig;

TEST_F(FailureTest, TwoDeadServersOfFiveChangeNothing) {
  const Granted granted = Ask<Granted>(Take(Hold("a")));
  servers_[1]->Die();
  servers_[4]->Die();
  Ask<Renewed>(RenewOp{Hold("a"), absl::Seconds(30)});
  Ask<Busy>(Take(Hold("b")));
  EXPECT_TRUE(Ask<Released>(Give(Hold("a"))).freed);
  EXPECT_GT(Ask<Granted>(Take(Hold("b"))).token, granted.token);
  EXPECT_EQ(Events(StoreEvent::Kind::kDown), 0u);
}

TEST_F(FailureTest, WithThreeDeadAllIsAnsweredThatItCannotBeKnown) {
  Ask<Granted>(Take(Hold("a")));
  servers_[2]->Be(Mood::kDeaf);
  servers_[3]->Be(Mood::kDeaf);
  servers_[4]->Be(Mood::kDeaf);
  const uint64_t under_way = Submit(Take(Hold("b", "k2")));
  EXPECT_FALSE(Answered(under_way));
  for (const size_t i : {2, 3, 4}) servers_[i]->Die();
  EXPECT_EQ(AnswerTo<StoreFailure>(under_way).kind, StoreFailureKind::kUnreachable);
  EXPECT_EQ(Events(StoreEvent::Kind::kDown), 1u);
  EXPECT_NE(listener_.events.back().detail.find("2 of 5"), std::string::npos);
  for (const Op& op : std::vector<Op>{Take(Hold("c")), RenewOp{Hold("a"), absl::Seconds(30)},
                                      Give(Hold("a")), InspectOp{{"default", "k"}}}) {
    EXPECT_EQ(Ask<StoreFailure>(op).kind, StoreFailureKind::kUnreachable);
  }
  servers_[2]->ComeBack(/*empty=*/false);
  store_->Flush();
  EXPECT_EQ(Events(StoreEvent::Kind::kUp), 2u);
  EXPECT_EQ(Holding(Hold("b", "k2")), 0u);
  Ask<Renewed>(RenewOp{Hold("a"), absl::Seconds(30)});
}

class TwoStillConnectingTest : public RedlockRig {
 protected:
  TwoStillConnectingTest() : RedlockRig(/*connecting=*/2) {}
};

TEST_F(TwoStillConnectingTest, TheStoreIsDownAsSoonAsItLosesItsQuorum) {
  Ask<Granted>(Take(Hold("a")));
  servers_[4]->Die();
  store_->Flush();
  ASSERT_EQ(Events(StoreEvent::Kind::kDown), 1u);
  EXPECT_NE(listener_.events.back().detail.find("2 of 5"), std::string::npos);

  servers_[0]->up = true;
  store_->Flush();
  EXPECT_EQ(Events(StoreEvent::Kind::kUp), 2u);
  Ask<Granted>(Take(Hold("b", "k2")));
  EXPECT_EQ(Events(StoreEvent::Kind::kGrace), 0u);
}

TEST_F(FailureTest, AServerThatForgotIsGivenTheHoldsBackAndLetsNobodyIn) {
  for (const Mode mode : {Mode::kExclusive, Mode::kShared}) {
    const HoldRef hold = Hold("a", mode == Mode::kShared ? "shared" : "exclusive");
    const Granted granted = Ask<Granted>(Take(hold, mode));
    AcquireOp again = Take(hold, mode);
    again.op_id = "again";
    EXPECT_EQ(Ask<Granted>(again).hold_count, 2u);
    servers_[0]->Die();
    servers_[0]->ComeBack(/*empty=*/true);
    EXPECT_EQ(Holding(hold), kServers - 1);
    Ask<Renewed>(RenewOp{hold, absl::Seconds(30), mode});
    store_->Flush();
    EXPECT_EQ(Holding(hold), kServers);
    const KeyReport report = servers_[0]->Look(hold.name);
    ASSERT_EQ(report.holders.size(), 1u);
    EXPECT_EQ(report.holders[0].count, 2u);
    EXPECT_EQ(report.token, granted.token);
    Pass(kMaxLease);
  }
}

// The classic: of the three that have granted a key one forgets it.
TEST_F(FailureTest, AServerThatForgotMakesNoSecondHolder) {
  servers_[3]->Be(Mood::kDeaf);
  servers_[4]->Be(Mood::kDeaf);
  Ask<Granted>(Take(Hold("a")));
  servers_[3]->Die();
  servers_[4]->Die();
  servers_[3]->ComeBack(/*empty=*/false);
  servers_[4]->ComeBack(/*empty=*/false);
  ASSERT_EQ(Holding(Hold("a")), 3u);
  servers_[2]->Die();
  servers_[2]->ComeBack(/*empty=*/true);
  for (absl::Duration t; t < absl::Seconds(29); t += absl::Seconds(1)) {
    const Result result = listener_.replies.at(Submit(Take(Hold("b"))));
    ASSERT_FALSE(std::holds_alternative<Granted>(result)) << t;
    Pass(absl::Seconds(1));
  }
  Pass(absl::Seconds(2));
  Ask<Granted>(Take(Hold("b")));
}

TEST_F(FailureTest, AGraceOfAMajorityIsToldAndAnswered) {
  for (const size_t i : {0, 1}) {
    servers_[i]->Die();
    servers_[i]->ComeBack(/*empty=*/true);
  }
  Pass(absl::Seconds(10));
  EXPECT_EQ(Events(StoreEvent::Kind::kGrace), 0u);
  servers_[2]->Die();
  servers_[2]->ComeBack(/*empty=*/true);
  store_->Flush();
  ASSERT_EQ(Events(StoreEvent::Kind::kGrace), 1u);
  EXPECT_EQ(listener_.events.back().remaining, kMaxLease - absl::Seconds(10));
  EXPECT_EQ(Ask<InGrace>(Take(Hold("a"))).remaining, kMaxLease - absl::Seconds(10));
  Pass(kMaxLease - absl::Seconds(10));
  EXPECT_EQ(Events(StoreEvent::Kind::kGrace), 2u);
  Ask<Granted>(Take(Hold("a")));
}

TEST_F(FailureTest, AReleaseThatAServerMissesIsRepeatedThere) {
  Ask<Granted>(Take(Hold("a")));
  servers_[0]->Be(Mood::kRefuses);
  EXPECT_TRUE(Ask<Released>(Give(Hold("a"))).freed);
  EXPECT_EQ(Holding(Hold("a")), 1u);
  servers_[0]->Be(Mood::kFine);
  Pass(absl::Seconds(3));
  EXPECT_EQ(Holding(Hold("a")), 0u);
}

TEST_F(FailureTest, AVoteThatSomebodyElseHadIsAskedForOnceMore) {
  for (const size_t i : {0, 1}) servers_[i]->Do(Take(Hold("other")));
  Ask<Granted>(Take(Hold("a")));
  EXPECT_EQ(Holding(Hold("a")), 3u);
  for (const size_t i : {0, 1}) servers_[i]->Do(Give(Hold("other")));
  Pass(absl::Milliseconds(200));
  EXPECT_EQ(Holding(Hold("a")), kServers);
  Ask<Released>(Give(Hold("a")));
  Pass(absl::Seconds(1));
  EXPECT_EQ(Holding(Hold("a")), 0u);
}

// Each time another server misses that the key was taken once more: none of them may think that it
// is free before the last release.
TEST_F(FailureTest, NoQuorumHasLessOfAHoldThanItsOwner) {
  AcquireOp op = Take(Hold("a"));
  Ask<Granted>(op);
  for (size_t round = 0; round < 2 * kServers; ++round) {
    for (const size_t i : {round % kServers, (round + 1) % kServers}) servers_[i]->Die();
    op.op_id = absl::StrCat("again-", round);
    EXPECT_EQ(Ask<Granted>(op).hold_count, round + 2);
    for (const size_t i : {round % kServers, (round + 1) % kServers}) {
      servers_[i]->ComeBack(/*empty=*/false);
    }
    store_->Flush();
  }
  for (size_t left = 2 * kServers; left > 0; --left) {
    EXPECT_EQ(Ask<Released>(Give(Hold("a"))).hold_count, left);
    Ask<Busy>(Take(Hold("b")));
  }
  EXPECT_TRUE(Ask<Released>(Give(Hold("a"))).freed);
  Ask<Granted>(Take(Hold("b")));
}

TEST_F(FailureTest, FewerThanAQuorumRenewNothing) {
  AcquireOp op = Take(Hold("a"));
  Ask<Granted>(op);
  for (const size_t i : {0, 1, 2}) servers_[i]->Do(Give(Hold("a")));  // from outside
  EXPECT_FALSE(Ask<HoldGone>(RenewOp{Hold("a"), absl::Seconds(30)}).held_by_other);
}

}  // namespace
}  // namespace holdfast::redlock
