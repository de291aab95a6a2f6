// SPDX-License-Identifier: Apache-2.0
//
// Servers that respond within a fifth of the lease cost no lock.
#include "tests/unit/store_redlock/rig.h"

namespace holdfast::redlock {
namespace {

class SlowTest : public RedlockRig {
 protected:
  // Server 0 takes a fifth of the lease to respond.
  uint64_t SubmitSlowly(Op op) {
    servers_[0]->Be(FakeServer::Mood::kSilent);
    const uint64_t id = Submit(std::move(op));
    Pass(absl::Seconds(6));
    servers_[0]->Be(FakeServer::Mood::kFine);
    store_->Flush();
    return id;
  }
};

TEST_F(SlowTest, DeadServersDoNotShortenTheWaitForASlowOne) {
  for (const size_t i : {3, 4}) servers_[i]->Die();
  AnswerTo<Granted>(SubmitSlowly(Take(Hold("a"))));
  AnswerTo<Renewed>(SubmitSlowly(RenewOp{Hold("a"), absl::Seconds(30)}));
  AnswerTo<Released>(SubmitSlowly(Give(Hold("a"))));
}

TEST_F(SlowTest, AHolderWaitsForTheSlowServerThatDecides) {
  for (const size_t i : {3, 4}) servers_[i]->Do(Take(Hold("other")));
  AcquireOp op = Take(Hold("a"));
  Ask<Granted>(op);
  AnswerTo<Renewed>(SubmitSlowly(RenewOp{Hold("a"), absl::Seconds(30)}));
  op.operation = operation::TakeOver{};
  AnswerTo<Granted>(SubmitSlowly(op));
}

TEST_F(SlowTest, ARenewalPassesTheAcquiresOfOtherOwnersOnly) {
  Ask<Granted>(Take(Hold("a"), Mode::kShared));
  for (FakeServer* server : servers_) server->Be(FakeServer::Mood::kSilent);
  Submit(Take(Hold("b"), Mode::kShared));
  Submit(Take(Hold("c"), Mode::kShared));
  const size_t before = servers_[0]->asked;
  for (const char* owner : {"b", "c"}) Submit(RenewOp{Hold(owner), absl::Seconds(30)});
  EXPECT_EQ(servers_[0]->asked, before);
  Submit(RenewOp{Hold("a"), absl::Seconds(30)});
  EXPECT_EQ(servers_[0]->asked, before + 1);
}

TEST_F(SlowTest, AFrozenServerHasABoundedBacklogAndStillGetsReleases) {
  Ask<Granted>(Take(Hold("a")));
  servers_[0]->Be(FakeServer::Mood::kSilent);
  for (int i = 0; i < 12'000; ++i) Ask<Renewed>(RenewOp{Hold("a"), absl::Seconds(30)});
  Ask<Released>(Give(Hold("a")));
  EXPECT_LT(servers_[0]->asked, 10'100U);
  servers_[0]->Be(FakeServer::Mood::kFine);
  Pass(absl::Seconds(5));
  EXPECT_EQ(Holding(Hold("a")), 0U);
}

}  // namespace
}  // namespace holdfast::redlock
