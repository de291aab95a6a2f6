// SPDX-License-Identifier: Apache-2.0
//
// What a daemon may promise until the other daemons have read its greater --max-lease.
#include <gmock/gmock.h>

#include "tests/redis/redis_test.h"

namespace holdfast::testing {
namespace {

using ::testing::HasSubstr;

// The wait is a tenth of this, which outlasts every test.
constexpr absl::Duration kOld = absl::Hours(1);
constexpr absl::Duration kLonger = absl::Seconds(3601);

class RaisedLeaseTest : public RedisTest {
 protected:
  void SetUp() override {
    StartServer();
    old_ = Join(kOld);
    token_ = As<Granted>(old_->Ask(Acquire(hold_, absl::Minutes(10)))).token;
  }

  std::unique_ptr<StoreClient> Join(absl::Duration max_lease) {
    RedisStoreOptions options = old_ == nullptr ? NoGrace() : Options();
    options.max_lease = max_lease;
    options.random = [life = ++lives_] { return life; };
    return Up(options);
  }

  void ExpectRenewalsUpToTheOldValue(StoreClient& client) {
    EXPECT_THAT(As<StoreFailure>(client.Ask(RenewOp{hold_, kLonger})).message,
                HasSubstr("--max-lease"));
    const Renewed renewed = As<Renewed>(client.Ask(RenewOp{hold_, kOld}));
    EXPECT_GT(renewed.lease_remaining, kOld - absl::Minutes(1));
    EXPECT_LE(renewed.lease_remaining, kOld);
    As<InGrace>(client.Ask(Acquire(Hold("other", "b"))));
  }

  const HoldRef hold_ = Hold("k", "a");
  uint64_t lives_ = 0;
  int64_t token_ = 0;
  std::unique_ptr<StoreClient> old_;
};

TEST_F(RaisedLeaseTest, EveryDaemonAboveTheOldValueRenewsUpToIt) {
  const auto first = Join(3 * kOld);
  ExpectRenewalsUpToTheOldValue(*first);
  for (const absl::Duration max_lease : {3 * kOld, 2 * kOld, 4 * kOld}) {
    SCOPED_TRACE(max_lease);
    ExpectRenewalsUpToTheOldValue(*Join(max_lease));
  }
}

TEST_F(RaisedLeaseTest, ADaemonWithTheOldValueDoesNotWait) {
  const auto raised = Join(2 * kOld);
  As<Granted>(Join(kOld)->Ask(Acquire(Hold("other", "b"), kOld)));
}

TEST_F(RaisedLeaseTest, NoReentryOrReclaimExceedsTheOldValue) {
  const auto raised = Join(2 * kOld);
  AcquireOp reentry = Acquire(hold_, kLonger, "again");
  reentry.operation = operation::Probe{{}, /*vouched=*/true};
  As<InGrace>(raised->Ask(reentry));
  reentry.lease = kOld;
  EXPECT_EQ(As<Granted>(raised->Ask(reentry)).hold_count, 2);

  AcquireOp reclaim = Acquire(hold_, kLonger);
  reclaim.operation = operation::Reclaim{.token = token_, .count = 2};
  As<InGrace>(raised->Ask(reclaim));
}

TEST_F(RaisedLeaseTest, ATakeoverExtendsNothingWhateverLeaseItNames) {
  const auto raised = Join(2 * kOld);
  AcquireOp takeover = Acquire(hold_, kLonger, "resume");
  takeover.hold.epoch = 2;
  takeover.operation = operation::TakeOver{};
  EXPECT_LE(As<Granted>(raised->Ask(takeover)).lease_remaining, absl::Minutes(10));
}

}  // namespace
}  // namespace holdfast::testing
