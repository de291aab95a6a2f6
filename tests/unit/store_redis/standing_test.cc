// SPDX-License-Identifier: Apache-2.0
//
// Whether replicas whose data counts as fresh know this daemon.
#include "src/store/redis/failover/standing.h"

#include <gtest/gtest.h>

namespace holdfast::redis {
namespace {

constexpr absl::Duration kLease = absl::Seconds(60);

class StandingTest : public ::testing::Test {
 protected:
  StandingTest() { standing_.OnWritten(opened_, now_); }

  void Write(Standing::Entry entry, absl::Duration later) {
    now_ = now_ + later;
    standing_.OnWritten(entry, now_);
  }
  void Say(int64_t offset, std::vector<ServerInfo::Replica> replicas) {
    ServerInfo server;
    server.offset = offset;
    server.replicas = std::move(replicas);
    standing_.OnReplicas(server, now_);
  }
  bool Counts() const { return standing_.Counts(now_); }

  const Standing::Entry opened_{
      .new_opening = true, .up_to_date = false, .blind = {}, .replicas = {}};
  BootTime now_ = BootTime::FromNanos(1'000'000'000'000);
  Standing standing_{kLease};
};

TEST_F(StandingTest, WithoutReplicasItCountsAtOnce) { EXPECT_TRUE(Counts()); }

TEST_F(StandingTest, AListedReplicaHasToHaveTheEntry) {
  Write({.new_opening = true, .up_to_date = false, .blind = {}, .replicas = {"a:1", "b:1"}},
        absl::Seconds(1));
  EXPECT_FALSE(Counts());
  EXPECT_TRUE(standing_.IsKnown(now_));  // where it was known before
  Say(100, {{"a:1", 99}, {"b:1", 100}});
  EXPECT_FALSE(Counts());
  Say(120, {{"a:1", 100}, {"b:1", 120}});
  EXPECT_TRUE(Counts());
}

TEST_F(StandingTest, OneThatIsNotThereAnyMoreIsWaitedForUntilItsDataIsStale) {
  Write({.new_opening = true, .up_to_date = false, .blind = {}, .replicas = {"a:1"}},
        absl::Seconds(1));
  Say(100, {});
  EXPECT_FALSE(Counts());
  for (int i = 0; i < 13; ++i)
    Write({.new_opening = false, .up_to_date = true, .blind = {}, .replicas = {"a:1"}},
          absl::Seconds(5));
  EXPECT_TRUE(Counts());
}

TEST_F(StandingTest, WhoIsNewWaitsWhereTheListIsNewToo) {
  Standing other(kLease);
  const Standing::Entry entry{
      .new_opening = true, .up_to_date = false, .blind = absl::Seconds(40), .replicas = {}};
  other.OnWritten(entry, now_);
  EXPECT_FALSE(other.Counts(now_));
  EXPECT_EQ(other.Remaining(now_), absl::Seconds(40));
  standing_.OnWritten(entry, now_);  // known from before
  EXPECT_TRUE(Counts());
}

Standing::Entry Raised(std::vector<std::string> replicas) {
  return {.new_opening = true,
          .blind = {},
          .replicas = std::move(replicas),
          .announcing = absl::Seconds(3),
          .known_lease = kLease / 2};
}

TEST_F(StandingTest, ARaisedMaxLeaseDelaysOnlyGrantsAndLongerLeases) {
  Standing raised(kLease);
  raised.OnWritten(Raised({}), now_);
  EXPECT_TRUE(raised.IsKnown(now_));
  EXPECT_FALSE(raised.Counts(now_));
  EXPECT_FALSE(raised.IsTooLong(kLease / 2, now_));
  EXPECT_TRUE(raised.IsTooLong(kLease, now_));
  now_ = now_ + absl::Seconds(3);
  raised.Settle(now_);
  EXPECT_TRUE(raised.Counts(now_));
  EXPECT_FALSE(raised.IsTooLong(kLease, now_));
}

TEST_F(StandingTest, ADaemonThatRaisesItStillWaitsForTheReplicas) {
  Standing raised(kLease);
  raised.OnWritten(Raised({"a:1"}), now_);
  EXPECT_FALSE(raised.IsKnown(now_));
  ServerInfo server;
  server.offset = 100;
  server.replicas = {{"a:1", 100}};
  raised.OnReplicas(server, now_);
  EXPECT_TRUE(raised.IsKnown(now_));
  EXPECT_FALSE(raised.Counts(now_));
}

TEST_F(StandingTest, LongerLeasesThatAreInUseSurviveASecondAnnouncement) {
  Write(Raised({}), absl::Seconds(1));
  EXPECT_FALSE(Counts());
  EXPECT_TRUE(standing_.IsKnown(now_));
  EXPECT_FALSE(standing_.IsTooLong(kLease, now_));
}

TEST_F(StandingTest, AfterAPauseNobodyIsSureOfItAnyMore) {
  now_ = now_ + absl::Seconds(21);
  EXPECT_FALSE(Counts());
  EXPECT_FALSE(standing_.IsKnown(now_));
  Write({.new_opening = false, .up_to_date = false, .blind = {}, .replicas = {"a:1"}},
        absl::ZeroDuration());
  EXPECT_FALSE(Counts());
  // But where the data has stood still as long, as it does while a server is down.
  Standing other(kLease);
  other.OnWritten(opened_, now_);
  other.OnWritten(
      {.new_opening = true, .up_to_date = true, .blind = absl::Seconds(60), .replicas = {}},
      now_ + absl::Seconds(40));
  EXPECT_TRUE(other.Counts(now_ + absl::Seconds(40)));
}

TEST_F(StandingTest, OnlyAResetAfterTheEntryStandsInForAMissingReplica) {
  Write({.new_opening = true, .blind = {}, .replicas = {"a:1"}, .resets = 3}, absl::Seconds(1));
  EXPECT_EQ(standing_.WantedReset(now_), 4);
  Write({.blind = {}, .replicas = {"a:1"}, .resets = 3}, absl::Seconds(1));
  EXPECT_FALSE(Counts());
  // A replica that stalls stays connected, and is listed again.
  Write({.blind = {}, .replicas = {"a:1"}, .resets = 4}, absl::Seconds(1));
  EXPECT_TRUE(Counts());
  EXPECT_EQ(standing_.WantedReset(now_), 0);
}

TEST_F(StandingTest, AReplicaThatIsListedAfterTheEntryIsNotWaitedFor) {
  Write({.new_opening = true, .blind = {}, .replicas = {"a:1"}}, absl::Seconds(1));
  Write({.blind = {}, .replicas = {"a:1", "b:1"}}, absl::Seconds(1));
  Say(100, {{"a:1", 100}});
  EXPECT_TRUE(Counts());
}

}  // namespace
}  // namespace holdfast::redis
