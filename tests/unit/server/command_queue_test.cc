// SPDX-License-Identifier: Apache-2.0
#include "server/loop/command_queue.h"

#include <gtest/gtest.h>

namespace holdfast::server {
namespace {

constexpr uint64_t kFlood = 1;
constexpr uint64_t kOther = 2;
constexpr uint64_t kBystander = 3;

Batch Pings(uint64_t channel, size_t count, uint64_t lane = 0) {
  Batch batch{channel, nullptr, {}, lane};
  for (size_t i = 0; i < count; ++i) {
    batch.commands.push_back(engine::Ping{{{channel, i + 1}, "anonymous", BootTime()}});
  }
  return batch;
}

// The channels of the commands in the order in which one Take gives them.
std::vector<uint64_t> Channels(CommandQueue& queue, size_t max_commands) {
  std::vector<CommandQueue::Portion> portions;
  queue.Take(max_commands, portions);
  std::vector<uint64_t> channels;
  for (const auto& portion : portions) {
    channels.insert(channels.end(), portion.commands.size(), portion.batch->channel);
  }
  return channels;
}

size_t InFrontOf(const std::vector<uint64_t>& channels, uint64_t channel) {
  return static_cast<size_t>(std::find(channels.begin(), channels.end(), channel) -
                             channels.begin());
}

TEST(CommandQueueTest, ACommandWaitsForNoMoreThanOnePortionOfEachOtherLane) {
  CommandQueue queue(1'000'000);
  queue.Push(Pings(kFlood, 10'000), false);                              // one message of many
  for (int i = 0; i < 10'000; ++i) queue.Push(Pings(kOther, 1), false);  // many of one
  queue.Push(Pings(kBystander, 1), false);
  EXPECT_EQ(InFrontOf(Channels(queue, 1000), kBystander), 2 * CommandQueue::kPortion);
  // And so it is for one that comes while the others are being worked off.
  queue.Push(Pings(kBystander, 1), false);
  EXPECT_LE(InFrontOf(Channels(queue, 1000), kBystander), 2 * CommandQueue::kPortion);
}

TEST(CommandQueueTest, EachLaneHasItsPartOfASmallTurn) {
  CommandQueue queue(1'000'000);
  constexpr uint64_t kLanes = 40;
  for (uint64_t lane = 100; lane < 100 + kLanes; ++lane) queue.Push(Pings(lane, 1000), false);
  queue.Push(Pings(kBystander, 1), false);
  EXPECT_EQ(InFrontOf(Channels(queue, kLanes + 1), kBystander), kLanes);
}

TEST(CommandQueueTest, ASetCountsAsItsKeys) {
  CommandQueue queue(1'000'000);
  Batch sets{kFlood, nullptr, {}, 0};
  engine::AcquireAll set;
  set.keys.resize(limits::kMaxKeysPerAcquireAll);
  sets.commands.assign(100, set);
  queue.Push(std::move(sets), false);
  EXPECT_EQ(Channels(queue, 4 * set.keys.size()).size(), 4u);
  // Where the portions are small, too.
  for (uint64_t lane = 100; lane < 200; ++lane) queue.Push(Pings(lane, 100), false);
  EXPECT_LE(Channels(queue, CommandQueue::kPortion).size(), CommandQueue::kPortion);
}

TEST(CommandQueueTest, ALaneOfManyChannelsTakesOneTurn) {
  CommandQueue queue(1'000'000);
  for (uint64_t call = 100; call < 1100; ++call) queue.Push(Pings(call, 1, /*lane=*/kFlood), false);
  queue.Push(Pings(kBystander, 1), false);
  const std::vector<uint64_t> channels = Channels(queue, 1000);
  EXPECT_EQ(InFrontOf(channels, kBystander), CommandQueue::kPortion);
  EXPECT_EQ(channels[0], 100u);
  EXPECT_EQ(channels[1], 101u);
}

TEST(CommandQueueTest, EveryCommandComesOnceAndInItsLanesOrder) {
  CommandQueue queue(1'000'000);
  std::vector<uint64_t> next(4, 1);
  for (const size_t size : {1, 40, 0, 7}) {
    for (const uint64_t channel : {kFlood, kOther, kBystander}) {
      Batch batch = Pings(channel, size);
      uint64_t request = next[channel];
      for (auto& command : batch.commands) {
        std::get<engine::Ping>(command).head.reply_to.request_id = request++;
      }
      next[channel] = request;
      queue.Push(std::move(batch), false);
    }
  }
  std::vector<uint64_t> seen(4, 1);
  std::vector<CommandQueue::Portion> portions;
  for (bool more = true; more;) {
    more = queue.Take(10, portions);
    for (const auto& portion : portions) {
      for (const engine::Command& command : portion.commands) {
        const engine::ReplyTo to = std::get<engine::Ping>(command).head.reply_to;
        EXPECT_EQ(to.request_id, seen[to.channel]++);
      }
    }
  }
  EXPECT_EQ(seen, next);
}

TEST(CommandQueueTest, TheReaderIsWokenOnceAndKnowsOfTheRest) {
  CommandQueue queue(1'000'000);
  std::vector<CommandQueue::Portion> portions;
  EXPECT_EQ(queue.Push(Pings(kFlood, 20), false), CommandQueue::Pushed::kFirst);
  EXPECT_EQ(queue.Push(Pings(kOther, 20), false), CommandQueue::Pushed::kMore);
  EXPECT_TRUE(queue.Take(30, portions));
  EXPECT_EQ(queue.Push(Pings(kOther, 1), false), CommandQueue::Pushed::kMore);
  EXPECT_FALSE(queue.Take(30, portions));
  EXPECT_EQ(queue.Push(Pings(kOther, 1), false), CommandQueue::Pushed::kFirst);
}

TEST(CommandQueueTest, TheChannelsOfALaneTakeTurnsInIt) {
  CommandQueue queue(1'000'000);
  queue.Push(Pings(/*channel=*/100, 10'000, kFlood), false);
  queue.Push(Pings(/*channel=*/101, 1, kFlood), false);
  queue.Push(Pings(kBystander, 1), false);
  const std::vector<uint64_t> channels = Channels(queue, 1000);
  EXPECT_EQ(InFrontOf(channels, kBystander), CommandQueue::kPortion);
  EXPECT_EQ(InFrontOf(channels, 101), CommandQueue::kPortion + 1);
}

TEST(CommandQueueTest, IsFullByWhatWasNotTaken) {
  CommandQueue queue(100);
  std::vector<CommandQueue::Portion> portions;
  EXPECT_NE(queue.Push(Pings(kFlood, 100), false), CommandQueue::Pushed::kFull);
  EXPECT_EQ(queue.Push(Pings(kFlood, 1), false), CommandQueue::Pushed::kFull);
  EXPECT_NE(queue.Push(Pings(kFlood, 1), true), CommandQueue::Pushed::kFull);
  queue.Take(2, portions);
  EXPECT_NE(queue.Push(Pings(kFlood, 1), false), CommandQueue::Pushed::kFull);
}

TEST(CommandQueueTest, WhoDidNotFillItIsNotRefused) {
  CommandQueue queue(100);
  queue.Push(Pings(/*channel=*/100, 100, kFlood), false);
  EXPECT_EQ(queue.Push(Pings(/*channel=*/101, 1, kFlood), false), CommandQueue::Pushed::kFull);
  EXPECT_NE(queue.Push(Pings(kOther, CommandQueue::kPortion), false), CommandQueue::Pushed::kFull);
  EXPECT_EQ(queue.Push(Pings(kOther, 1), false), CommandQueue::Pushed::kFull);
}

}  // namespace
}  // namespace holdfast::server
