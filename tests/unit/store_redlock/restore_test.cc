// SPDX-License-Identifier: Apache-2.0
//
// A valid hold survives on fewer servers than a quorum, and one that has ended stays ended.
#include "tests/unit/store_redlock/rig.h"

namespace holdfast::redlock {
namespace {

class RestoreTest : public RedlockRig {
 protected:
  // Servers 0 to 2 grant it, and then 3 and 4 become reachable.
  void TakeOnBareQuorum() {
    for (const size_t i : {3, 4}) servers_[i]->Die();
    granted_ = Ask<Granted>(Take(hold_));
    for (const size_t i : {3, 4}) servers_[i]->ComeBack(/*empty=*/false);
  }
  void Restart(size_t server) {
    servers_[server]->Die();
    servers_[server]->ComeBack(/*empty=*/true);
  }
  RenewOp Renewal() const {
    return {hold_, absl::Seconds(30), Mode::kExclusive, std::nullopt, granted_.note};
  }
  AcquireOp Reclaim() const {
    AcquireOp op = Take(hold_);
    op.operation = operation::Reclaim{granted_.token};
    return op;
  }
  ForceOp Force() const { return {hold_.name, "", /*immediate=*/true}; }

  HoldRef hold_ = Hold("a");
  Granted granted_;
};

TEST_F(RestoreTest, ARenewalRestoresAHoldThatAMinorityHas) {
  TakeOnBareQuorum();
  for (const size_t i : {0, 1}) servers_[i]->Die();
  Pass(absl::Seconds(10));
  EXPECT_EQ(Ask<Renewed>(Renewal()).lease_remaining, absl::Seconds(30));
  for (const size_t i : {3, 4}) EXPECT_EQ(servers_[i]->Look(hold_.name).token, granted_.token);
  EXPECT_TRUE(Ask<Released>(Give(hold_)).freed);
}

TEST_F(RestoreTest, ARenewalRestoresAHoldOnARestartedServerWhileOthersAreDown) {
  granted_ = Ask<Granted>(Take(hold_));
  for (const size_t i : {3, 4}) servers_[i]->Die();
  Restart(0);
  Ask<Renewed>(Renewal());
}

TEST_F(RestoreTest, AReclaimAlsoReachesServersThatNeverHadTheHold) {
  TakeOnBareQuorum();
  for (const size_t i : {0, 1}) servers_[i]->Die();
  Restart(2);
  Ask<HoldGone>(Renewal());
  EXPECT_EQ(Ask<Granted>(Reclaim()).token, granted_.token);
}

TEST_F(RestoreTest, AReclaimThatDependsOnAnUnreachableServerReportsNoLoss) {
  TakeOnBareQuorum();
  for (const size_t i : {3, 4}) servers_[i]->Do(Take(Hold("other")));
  servers_[0]->Die();
  Ask<StoreFailure>(Reclaim());
  servers_[0]->ComeBack(/*empty=*/true);
  Ask<Granted>(Reclaim());
}

TEST_F(RestoreTest, AReclaimDoesNotUndoAForceRelease) {
  granted_ = Ask<Granted>(Take(hold_));
  for (const size_t i : {0, 1, 2}) servers_[i]->Do(Force());
  Ask<HoldGone>(Reclaim());
  EXPECT_EQ(Holding(hold_), 2U);
}

TEST_F(RestoreTest, AForceReleaseThatHasReachedOneServerIsNotUndone) {
  TakeOnBareQuorum();
  servers_[4]->Die();
  servers_[0]->Do(Force());
  Ask<StoreFailure>(Renewal());
  EXPECT_EQ(Holding(hold_), 2U);
}

TEST_F(RestoreTest, AForceReleaseThatSomeServersMissedIsNotUndone) {
  TakeOnBareQuorum();
  for (const size_t i : {1, 2}) servers_[i]->Be(FakeServer::Mood::kRefuses);
  Ask<Forced>(Force());
  for (const size_t i : {1, 2}) servers_[i]->Be(FakeServer::Mood::kFine);
  servers_[0]->Die();
  Ask<StoreFailure>(Renewal());
  EXPECT_EQ(Holding(hold_), 2U);
}

TEST_F(RestoreTest, AHoldPastItsLeaseIsNotRestored) {
  TakeOnBareQuorum();
  servers_[2]->Do(RenewOp{hold_, kMaxLease});  // a renewal that found no quorum
  for (const size_t i : {0, 1}) servers_[i]->Die();
  Pass(absl::Seconds(31));
  Ask<StoreFailure>(Renewal());
  EXPECT_EQ(Holding(hold_), 1U);
}

TEST_F(RestoreTest, ASessionlessLockIsNotRestoredFromAMinority) {
  hold_.session = "";
  TakeOnBareQuorum();
  servers_[0]->Die();
  Ask<StoreFailure>(Renewal());
  EXPECT_EQ(Holding(hold_), 3U);
}

TEST_F(RestoreTest, AReleaseDuringTheRestorationLeavesNoCopy) {
  TakeOnBareQuorum();
  for (const size_t i : {0, 1}) servers_[i]->Die();
  servers_[2]->Be(FakeServer::Mood::kSilent);
  const uint64_t renewal = Submit(Renewal());
  Submit(Give(hold_));
  servers_[2]->Be(FakeServer::Mood::kFine);
  store_->Flush();
  AnswerTo<HoldGone>(renewal);
  for (const size_t i : {2, 3, 4}) EXPECT_TRUE(servers_[i]->Look(hold_.name).free());
}

TEST_F(RestoreTest, AVoteForTheSessionsFormerDaemonIsUndone) {
  for (const uint64_t epoch : {3, 4}) {  // before and after the client confirms its resume
    for (const bool taken : {false, true}) {
      if (taken && epoch == 3) continue;  // another attempt to resume may rely on the vote
      const std::string key = absl::StrCat(epoch, taken);
      AcquireOp op = Take(Hold("a", key));
      op.hold.epoch = 2;
      servers_[0]->Do(op);
      if (taken) Ask<Granted>(Take(Hold("other", key)));
      op.hold.hold_id = "moved";
      op.hold.epoch = epoch;
      Submit(op);
      EXPECT_EQ(Holding(Hold("a", key)), 0U) << key;
    }
  }
}

TEST_F(RestoreTest, TheVotesOfAnUnconfirmedResumeThatLostAreUndone) {
  TakeOnBareQuorum();
  AcquireOp op = Take(Hold("b"));
  op.hold.epoch = 3;
  Ask<Busy>(op);
  EXPECT_EQ(Holding(op.hold), 0U);
}

TEST_F(RestoreTest, TheVotesOfAnUnconfirmedResumeAreUndoneWhileAServerIsDown) {
  TakeOnBareQuorum();
  servers_[4]->Die();
  servers_[2]->Be(FakeServer::Mood::kSilent);
  AcquireOp op = Take(Hold("b"));
  op.hold.epoch = 3;
  const uint64_t acquire = Submit(op);
  servers_[2]->Be(FakeServer::Mood::kFine);
  store_->Flush();
  AnswerTo<Busy>(acquire);
  EXPECT_EQ(Holding(op.hold), 0U);
}

}  // namespace
}  // namespace holdfast::redlock
