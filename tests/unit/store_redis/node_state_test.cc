// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/node_state.h"

#include <gtest/gtest.h>

namespace holdfast::redis {
namespace {

BootTime AfterBoot(int seconds) { return BootTime() + absl::Seconds(seconds); }

// Connects at second `at` to a primary that reports this uptime.
void Connect(NodeHistory& history, const std::string& run_id, int at, int uptime) {
  ServerInfo server;
  server.run_id = run_id;
  server.repl_id = "replication of " + run_id;
  server.role = std::string(kPrimaryRole);
  server.former_offset = "-1";
  history.OnHandshake(server, AfterBoot(at));
  history.OnRecord(absl::Seconds(uptime), /*clock_step=*/absl::ZeroDuration(), "0",
                   /*unregistered=*/false, AfterBoot(at));
  history.OnResponse(AfterBoot(at));
}

TEST(NodeHistory, TrustsAPossibleUptime) {
  NodeHistory history;
  Connect(history, "first", 100, 500);
  EXPECT_EQ(history.intact_since(), AfterBoot(-400));
  Connect(history, "second", 130, 20);
  EXPECT_EQ(history.intact_since(), AfterBoot(110));
  EXPECT_FALSE(history.misdates_restart());
}

TEST(NodeHistory, ARestartIsNotOlderThanThePreviousProcessesLastResponse) {
  NodeHistory history;
  Connect(history, "first", 100, 500);
  Connect(history, "second", 130, 40);
  EXPECT_EQ(history.intact_since(), AfterBoot(130));
  EXPECT_TRUE(history.misdates_restart());

  Connect(history, "second", 135, 45);
  EXPECT_EQ(history.intact_since(), AfterBoot(130));
  Connect(history, "third", 150, 5);
  EXPECT_FALSE(history.misdates_restart());
}

TEST(NodeHistory, AClockStepDoesNotAgeALoss) {
  NodeHistory history;
  Connect(history, "first", 100, 500);
  // The server lost its data at second 125, and its clock then stepped forward by an hour.
  const absl::Duration step = absl::Hours(1);
  history.OnRecord(step + absl::Seconds(5), step, "1", /*unregistered=*/false, AfterBoot(130));
  EXPECT_EQ(history.intact_since(), AfterBoot(125));
  history.OnRecord(step + absl::Seconds(15), step, "1", /*unregistered=*/false, AfterBoot(140));
  EXPECT_EQ(history.intact_since(), AfterBoot(125));
}

TEST(NodeHistory, RemembersAResetUntilTheNextRecord) {
  NodeHistory history;
  Connect(history, "first", 100, 500);
  history.OnInfoCalls(50, AfterBoot(101));
  EXPECT_EQ(history.least_info_calls(), 50U);
  history.OnInfoCalls(2, AfterBoot(102));
  history.OnInfoCalls(80, AfterBoot(103));
  EXPECT_EQ(history.reset_at(), AfterBoot(102));
  EXPECT_GT(history.least_info_calls(), 80U);

  // Another daemon has dated the loss, and the server's clock then stepped forward.
  const absl::Duration step = absl::Hours(1);
  history.OnRecord(step + absl::Seconds(2), step, "0", /*unregistered=*/false, AfterBoot(104));
  EXPECT_EQ(history.intact_since(), AfterBoot(102));
  EXPECT_EQ(history.least_info_calls(), 80U);
}

TEST(NodeHistory, ARestartIsNoReset) {
  NodeHistory history;
  Connect(history, "first", 100, 500);
  history.OnInfoCalls(50, AfterBoot(101));
  Connect(history, "second", 130, 20);
  history.OnInfoCalls(2, AfterBoot(131));
  EXPECT_EQ(history.reset_at(), BootTime());
  EXPECT_EQ(history.least_info_calls(), 2U);
}

TEST(NodeHistory, DatesAStartByTheEndOfItsSecond) {
  ServerInfo server;
  ParseInfo("second_repl_offset:-1\r\nserver_time_usec:77250000\r\nuptime_in_seconds:3\r\n",
            &server);
  NodeHistory history;
  history.OnHandshake(server, AfterBoot(100));
  EXPECT_FALSE(history.MayHaveLostDataSince(AfterBoot(100) - absl::Milliseconds(2250)));
  EXPECT_TRUE(history.MayHaveLostDataSince(AfterBoot(100) - absl::Milliseconds(2251)));
}

TEST(NodeHistory, FollowsANodeToAnotherAddress) {
  NodeHistory former;
  Connect(former, "first", 100, 500);
  for (const std::string run_id : {"first", "second"}) {
    NodeHistory history;
    history.Follow(former);
    Connect(history, run_id, 130, 530);
    EXPECT_EQ(history.intact_since(), AfterBoot(run_id == "first" ? -400 : 130));
  }
}

}  // namespace
}  // namespace holdfast::redis
