// SPDX-License-Identifier: Apache-2.0
//
// A daemon that has waited for a while is next, and leaves no queue entry behind.
#include "src/store/redlock/turns.h"

#include "tests/unit/store_redlock/rig.h"

namespace holdfast::redlock {
namespace {

class TurnsTest : public RedlockRig {
 protected:
  static AcquireOp Wait(const std::string& daemon, uint64_t number = 0) {
    AcquireOp op = Take(Hold(daemon));
    op.attempt()->place = {daemon, number};
    op.attempt()->queue = QueueAction::kDequeue;
    return op;
  }
  void AtAll(const Op& op) {
    for (FakeServer* server : servers_) server->Do(op);
  }
  void EnterQueue(uint64_t number = 0) {
    AtAll(Take(Hold("holder")));
    EXPECT_EQ(Ask<Busy>(Wait("this", number)).free_in, kWaitBeforeQueueing);
    EXPECT_EQ(Entries(), 0u);
    Pass(kWaitBeforeQueueing);
    EXPECT_GT(Ask<Busy>(Wait("this", number)).free_in, absl::Seconds(29));
    EXPECT_EQ(Entries(), kServers);
  }
  size_t Entries() {
    size_t entries = 0;
    for (FakeServer* server : servers_) entries += server->Look(kName).line.size();
    return entries;
  }

  const KeyName kName = Hold("any").name;
};

TEST_F(TurnsTest, AReleasedKeyIsReservedForIt) {
  EnterQueue();
  AtAll(Give(Hold("holder")));
  EXPECT_TRUE(Ask<KeyReport>(InspectOp{kName}).reserved);
  Ask<Busy>(Take(Hold("newcomer")));
  for (const size_t i : {0, 1}) servers_[i]->Do(ForceOp{kName, "", /*immediate=*/true});
  servers_[0]->Do(Take(Hold("stray")));
  Ask<Granted>(Wait("this"));
  EXPECT_EQ(Entries(), 0u) << "also where it was refused";
}

TEST_F(TurnsTest, ALostVoteKeepsItsEntryAndIsRetriedSoonWhileAServerIsSilent) {
  EnterQueue();
  for (const size_t i : {0, 1}) servers_[i]->Do(Give(Hold("holder")));
  servers_[4]->Be(FakeServer::Mood::kDeaf);
  const uint64_t id = Submit(Wait("this"));
  Pass(kSlowServerTimeout);
  EXPECT_LT(AnswerTo<Busy>(id).free_in, kSlowServerTimeout);
  EXPECT_EQ(Entries(), kServers);
  EXPECT_TRUE(servers_[0]->Look(kName).reserved);
}

TEST_F(TurnsTest, AServerThatFallsSilentBetweenTheRoundsDoesNotKeepTheKey) {
  for (const size_t i : {3, 4}) servers_[i]->Do(Take(Hold("rival")));
  servers_[2]->Be(FakeServer::Mood::kSilent);
  const uint64_t id = Submit(Take(Hold("a")));
  servers_[0]->Be(FakeServer::Mood::kDeaf);
  servers_[2]->Be(FakeServer::Mood::kFine);
  store_->Flush();
  EXPECT_FALSE(Answered(id));
  Pass(kSlowServerTimeout);
  AnswerTo<StoreFailure>(id);
  EXPECT_EQ(Holding(Hold("a")), 1u) << "only on the silent server";
}

TEST_F(TurnsTest, OnlyTheFirstWaiterTakesTheEntryAlong) {
  EnterQueue(/*number=*/1);
  Ask<Released>(PassOnOp{kName, {"this", 2}});
  EXPECT_EQ(Entries(), kServers);
  servers_[0]->Be(FakeServer::Mood::kRefuses);
  Ask<Released>(PassOnOp{kName, {"this", 1}});
  servers_[0]->Be(FakeServer::Mood::kFine);
  Pass(absl::Seconds(1));
  EXPECT_EQ(Entries(), 0u);
}

TEST_F(TurnsTest, TheHolderLearnsOfAnotherDaemonsEntryAndItsWaitersTryAtOnce) {
  Ask<Granted>(Take(Hold("a")));
  AtAll(Wait("other"));
  store_->Submit({1000, Give(Hold("a"))});
  EXPECT_TRUE(Ask<Granted>(Take(Hold("b"))).others_first);
  const auto released = Ask<Released>(Give(Hold("b")));
  EXPECT_EQ(released.handed_to, "other");
  EXPECT_EQ(released.kept_for, limits::kClaimTime);
  EXPECT_EQ(Events(StoreEvent::Kind::kWake), 1u);
  EXPECT_LE(Ask<Busy>(Take(Hold("c"))).free_in, limits::kClaimTime);
}

TEST_F(TurnsTest, ADaemonThatDoesNotClaimTheKeyIsPassedOver) {
  AtAll(Take(Hold("holder")));
  AtAll(Wait("dead"));
  AtAll(Give(Hold("holder")));
  EXPECT_EQ(Ask<Busy>(Wait("this")).handed_to, "") << "it must return earlier, to enter the queue";
  Pass(kWaitBeforeQueueing);
  const auto busy = Ask<Busy>(Wait("this"));
  EXPECT_EQ(busy.handed_to, "dead");
  Pass(busy.free_in);
  EXPECT_TRUE(Ask<Released>(PassOnOp{kName, {"dead", 0}, PassOnOp::Kind::kUnclaimed}).freed);
  Ask<Granted>(Wait("this"));
  EXPECT_TRUE(Ask<Released>(Give(Hold("this"))).freed);
  Ask<Granted>(Take(Hold("next")));
}

}  // namespace
}  // namespace holdfast::redlock
