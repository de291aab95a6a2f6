// SPDX-License-Identifier: Apache-2.0
//
// A renewal that goes by what the grant or the one before has written
// (src/store/redis/protocol/known_records.h) minds all that another would.
#include <gmock/gmock.h>

#include "absl/strings/numbers.h"
#include "tests/redis/redis_test.h"

namespace holdfast::testing {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

constexpr char kRenewedKey[] = "t:default:k";

class RenewalTest : public RedisTest {
 protected:
  void SetUp() override {
    StartServer();
    if (server_ == nullptr) return;
    client_ = Up(NoGrace());
    As<Granted>(client_->Ask(Acquire(hold_, absl::Seconds(10))));
    As<Renewed>(Renew());  // from now on it is known
  }

  Result Renew() {
    loop_.RunFor(absl::Milliseconds(5));
    Result result = client_->Ask(renewal_);
    if (const auto* renewed = std::get_if<Renewed>(&result)) renewal_.note = renewed->note;
    return result;
  }
  int64_t Left() {
    int64_t ms = 0;
    EXPECT_TRUE(absl::SimpleAtoi(server_->Get({"PTTL", kRenewedKey}), &ms));
    return ms;
  }

  const HoldRef hold_ = Hold("k", "a");
  RenewOp renewal_{hold_, absl::Seconds(20)};
  std::unique_ptr<StoreClient> client_;
};

TEST_F(RenewalTest, TheRecordIsComparedAndNotTakenApart) {
  server_->Run({"CONFIG", "RESETSTAT"});
  for (int i = 0; i < 3; ++i) {
    const absl::Duration left = As<Renewed>(Renew()).lease_remaining;
    EXPECT_LE(left, absl::Seconds(20));
    EXPECT_GT(left, absl::Seconds(19));
  }
  const std::string commands = server_->Get({"INFO", "commandstats"});
  EXPECT_THAT(commands, Not(HasSubstr("cmdstat_hmget")));
  EXPECT_THAT(commands, HasSubstr("cmdstat_hset:calls=3,")) << "only of the ledger";
  EXPECT_GT(Left(), 19'000);
  As<Released>(client_->Ask(Release(hold_)));
  EXPECT_FALSE(As<HoldGone>(Renew()).held_by_other);
}

TEST_F(RenewalTest, TheFirstOneGoesByWhatTheGrantHasWritten) {
  RenewOp first{Hold("k2", "a"), absl::Seconds(20)};
  const auto take = [&] {
    return As<Granted>(client_->Ask(Acquire(first.hold, absl::Seconds(20)))).note;
  };
  first.note = take();
  loop_.RunFor(absl::Milliseconds(5));  // so that the renewal moves the deadline
  server_->Run({"CONFIG", "RESETSTAT"});
  EXPECT_GT(As<Renewed>(client_->Ask(first)).lease_remaining, absl::Seconds(19));
  EXPECT_THAT(server_->Get({"INFO", "commandstats"}), HasSubstr("cmdstat_hset:calls=1,"))
      << "only of the ledger";
}

TEST_F(RenewalTest, AHoldEndsWithItsLeaseWhoeverJoins) {
  As<Renewed>(Renew());
  EXPECT_LE(Left(), 20'000) << "whatever its record says";
  As<Granted>(client_->Ask(Acquire(Hold("k", "a", "s2"), absl::Seconds(30))));
  const auto report = As<KeyReport>(client_->Ask(InspectOp{hold_.name}));
  ASSERT_EQ(report.holders.size(), 2u);
  for (const HolderState& holder : report.holders) {
    EXPECT_LE(holder.expires_in, absl::Seconds(holder.hold_id == hold_.hold_id ? 20 : 30));
  }
}

TEST_F(RenewalTest, AnEndThatAnOperatorHasFixedStays) {
  As<Forced>(client_->Ask(ForceOp{hold_.name, "", /*immediate=*/false}));
  const int64_t left = Left();
  EXPECT_LE(As<Renewed>(Renew()).lease_remaining, absl::Milliseconds(left));
  EXPECT_LE(Left(), left);
}

TEST_F(RenewalTest, ALaterHoldOfTheOwnerKeepsItsEndAndItsReleaseDelay) {
  AcquireOp other = Acquire(Hold("k", "a", "s2"), absl::Seconds(25));
  other.release_delay = absl::Seconds(4);
  As<Granted>(client_->Ask(other));
  EXPECT_GT(Left(), 28'000);
  As<Renewed>(Renew());
  EXPECT_GT(Left(), 28'000);
  As<Released>(client_->Ask(Release(other.hold)));
  As<Renewed>(Renew());
  EXPECT_GT(Left(), 23'000) << "the delay is the key's";
}

TEST_F(RenewalTest, WhatSomebodyElseHasTakenIsNotRenewed) {
  server_->Run({"HDEL", kRenewedKey, hold_.owner});
  EXPECT_FALSE(std::holds_alternative<Renewed>(Renew()));
  server_->Run({"DEL", kRenewedKey});
  As<Granted>(client_->Ask(Acquire(Hold("k", "b"), absl::Seconds(5))));
  EXPECT_TRUE(As<HoldGone>(Renew()).held_by_other);
  EXPECT_LE(Left(), 5'000);
}

}  // namespace
}  // namespace holdfast::testing
