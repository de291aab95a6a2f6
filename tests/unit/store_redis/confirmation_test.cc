// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/sentinel/confirmation.h"

#include <gtest/gtest.h>

#include <map>

#include "absl/strings/str_cat.h"
#include "src/store/redis/cluster/slot_map.h"

namespace holdfast::redis {
namespace {

BootTime Second(int number) { return BootTime() + absl::Seconds(number); }

// The sentinels of a group of three, whose primary has the replicas r:1 and r:2.
class ConfirmationTest : public ::testing::Test {
 protected:
  SentinelReport& Report(const std::string& id, int second, const std::string& primary = "p",
                         int64_t epoch = 0) {
    SentinelReport& report = reports[id] = SentinelReport();
    report.id = id;
    report.in_url = true;
    report.asked = report.named_since = Second(second);
    report.primary = {{primary, 1}, epoch};
    report.group_size = 3;
    report.replica_count = 2;
    report.replicas = std::set<std::string>{"r:1", "r:2"};
    return report;
  }
  static void MakeLone(SentinelReport& report) {
    report.group_size = 1;
    report.replica_count = 0;
    report.replicas->clear();
  }
  // Returns the primary and the second of its confirmation.
  std::string Decide(Confirmation& confirmation) {
    std::vector<const SentinelReport*> all;
    all.reserve(reports.size());
    for (const auto& [id, report] : reports) all.push_back(&report);
    confirmation.OnReports(all, /*try_another=*/false);
    return absl::StrCat(confirmation.primary()->address.host, " ",
                        absl::ToInt64Seconds(confirmation.confirmed() - BootTime()));
  }
  std::string Decide() { return Decide(of_three); }
  std::string WithOffsets(int second, int64_t own, std::vector<ServerInfo::Replica> replicas) {
    ServerInfo server;
    server.role = "master";
    server.offset = own;
    server.replicas = std::move(replicas);
    of_three.OnReplicas(server, Second(second));
    return Decide();
  }

  std::map<std::string, SentinelReport> reports;
  Confirmation of_three{3};
};

TEST_F(ConfirmationTest, AMajorityConfirmsAsOfItsOldestReport) {
  Report("a", 10);
  EXPECT_EQ(Decide(), "p 0");
  Report("b", 11);
  EXPECT_EQ(Decide(), "p 10");
  Report("b", 50);
  EXPECT_EQ(Decide(), "p 10");
}

TEST_F(ConfirmationTest, AFailoverThatOnlyAMinorityKnowsOfIsNotFollowed) {
  Report("a", 10);
  Report("b", 10);
  EXPECT_EQ(Decide(), "p 10");
  Report("c", 11, "r", 1);
  EXPECT_EQ(Decide(), "p 10");
  Report("b", 12, "r", 1);
  EXPECT_EQ(Decide(), "r 11");
}

TEST_F(ConfirmationTest, OnlyANewerMajorityOverridesAHigherEpoch) {
  Report("b", 10, "r", 1);
  Report("c", 10, "r", 1);
  EXPECT_EQ(Decide(), "r 10");
  reports.clear();
  Report("a", 20);
  Report("b", 9);
  EXPECT_EQ(Decide(), "r 10");
  Report("b", 21);
  EXPECT_EQ(Decide(), "p 20");
}

TEST_F(ConfirmationTest, ALoneSentinelConfirmsNothing) {
  MakeLone(Report("a", 10));
  EXPECT_EQ(Decide(), "p 0");
  EXPECT_EQ(WithOffsets(11, 0, {}), "p 0");
}

TEST_F(ConfirmationTest, TheReplicasOfASentinelThatWasResetConfirmNothing) {
  SentinelReport& report = Report("a", 10);
  report.group_size = report.replica_count = 1;
  report.replicas = std::set<std::string>{"r:1"};
  Decide();
  WithOffsets(11, 100, {{"r:1", 100}});
  EXPECT_EQ(WithOffsets(12, 200, {{"r:1", 200}}), "p 0");
}

TEST_F(ConfirmationTest, ResettingASentinelDoesNotShrinkTheGroup) {
  Confirmation behind_one_name(1);
  Report("a", 10);
  Report("b", 10).in_url = false;
  EXPECT_EQ(Decide(behind_one_name), "p 10");
  reports.clear();
  MakeLone(Report("a", 20));
  EXPECT_EQ(Decide(behind_one_name), "p 10");
}

TEST_F(ConfirmationTest, ASentinelWithTwoAddressesVotesOnce) {
  Report("a", 10);
  Report("alias", 10).id = "a";
  EXPECT_EQ(Decide(), "p 0");
}

TEST_F(ConfirmationTest, SentinelsMayHaveDifferentNamesForThePrimary) {
  Report("a", 10).primary.run_id = "x";
  Report("b", 10, "alias").primary.run_id = "x";
  EXPECT_EQ(Decide(), "p 10");
}

TEST_F(ConfirmationTest, HalfOfTheSentinelsKeepAPrimaryButChooseNone) {
  Confirmation of_two(2);
  Report("a", 10).group_size = 2;
  EXPECT_EQ(Decide(of_two), "p 0");
  Report("b", 10).group_size = 2;
  EXPECT_EQ(Decide(of_two), "p 10");
  Report("a", 20).group_size = 2;
  EXPECT_EQ(Decide(of_two), "p 20");
}

TEST_F(ConfirmationTest, AHelloCountsOnlyWellAfterTheSentinelNamedThePrimary) {
  SentinelReport& report = Report("a", 10);
  report.asked = Second(20);
  report.peers = {{"b", {}, Second(12)}};
  EXPECT_EQ(Decide(), "p 0");
  report.peers[0].heard = Second(19);
  EXPECT_EQ(Decide(), "p 16");
}

TEST_F(ConfirmationTest, AfterAGapHellosCountOnlyOnceTheyAreSteady) {
  SentinelReport& report = Report("a", 10);
  const auto hello_at = [&](int second) {
    SentinelReport::Peer peer{"b", {}, Second(second)};
    peer.Follow(report.peers);
    report.peers = {peer};
    report.asked = Second(second);
    return Decide();
  };
  EXPECT_EQ(hello_at(20), "p 17");
  for (const int second : {90, 100, 102, 104, 106}) EXPECT_EQ(hello_at(second), "p 17");
  EXPECT_EQ(hello_at(108), "p 105");
}

TEST_F(ConfirmationTest, EveryKnownReplicaMustPassTheOffset) {
  Report("a", 10);
  Decide();
  EXPECT_EQ(WithOffsets(11, 100, {{"r:1", 100}, {"r:2", 100}}), "p 0");
  EXPECT_EQ(WithOffsets(12, 200, {{"r:1", 200}, {"r:2", 100}}), "p 0");
  EXPECT_EQ(WithOffsets(13, 300, {{"r:1", 300}, {"r:2", 101}}), "p 11");
  EXPECT_EQ(WithOffsets(14, 400, {{"r:1", 400}, {"new:3", 400}}), "p 11");
  EXPECT_EQ(of_three.Shortfall(),
            "fewer than 2 sentinels name it, and the replica r:2 does not follow it");
}

TEST(ClusterContacts, OnlyAMajorityOfThePrimariesWithSlotsCounts) {
  const auto with_ping = [](int sent) {
    return ParseContacts(absl::StrCat("a h:1@2 myself,master - 0 0 1 connected 0-9\n",
                                      "b h:3@4 master - 500 400 2 disconnected 10-19 30\n",
                                      "c h:5@6 master - ", sent, " 400 3 connected 20-29\n",
                                      "d h:7@8 slave,fail a 100 90 1 disconnected\n",
                                      "e h:9@10 master - 100 90 0 disconnected\n"));
  };
  EXPECT_EQ(with_ping(0).replicas, 1);
  EXPECT_EQ(with_ping(0).unanswered_since, std::nullopt);
  EXPECT_EQ(with_ping(700).unanswered_since, 700);
}

}  // namespace
}  // namespace holdfast::redis
