// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/slot_map.h"

#include <gtest/gtest.h>
#include <hiredis/hiredis.h>

#include <memory>

namespace holdfast::redis {
namespace {

using Kind = SlotTrouble::Kind;

// The answer as it comes over the wire.
class SlotsReply {
 public:
  explicit SlotsReply(const std::string& wire) : reader_(redisReaderCreate(), redisReaderFree) {
    redisReaderFeed(reader_.get(), wire.data(), wire.size());
    redisReaderGetReply(reader_.get(), &reply_);
  }
  ~SlotsReply() { freeReplyObject(reply_); }
  const redisReply& operator*() const { return *static_cast<redisReply*>(reply_); }

 private:
  std::unique_ptr<redisReader, decltype(&redisReaderFree)> reader_;
  void* reply_ = nullptr;
};

TEST(SlotMap, SaysWhoHasWhatAndWhoElseCanBeAsked) {
  const SlotsReply reply(
      "*2\r\n"
      "*4\r\n:0\r\n:99\r\n*3\r\n$2\r\nh1\r\n:7000\r\n$1\r\na\r\n*3\r\n$2\r\nh2\r\n:7001\r\n$"
      "1\r\nb\r\n"
      "*3\r\n:100\r\n:16383\r\n*4\r\n$0\r\n\r\n:7002\r\n$1\r\nc\r\n*0\r\n");
  SlotMap map;
  ASSERT_TRUE(ParseSlotMap(*reply, {"asked", 1}, &map));
  ASSERT_EQ(map.ranges.size(), 2u);
  EXPECT_EQ(map.ranges[0].last, 99);
  EXPECT_EQ(map.ranges[0].primary, (NodePlace{"a", {"h1", 7000}}));
  EXPECT_EQ(map.ranges[1].primary, (NodePlace{"c", {"asked", 7002}})) << "it does not know its own";
  ASSERT_EQ(map.replicas.size(), 1u);
  EXPECT_EQ(map.replicas[0], (RedisAddress{"h2", 7001}));
}

TEST(SlotMap, WhatIsNoneIsRefused) {
  for (const char* wire : {"+OK\r\n", "*1\r\n:1\r\n", "*1\r\n*2\r\n:0\r\n:1\r\n",
                           "*1\r\n*3\r\n:0\r\n:16384\r\n*3\r\n$1\r\nh\r\n:1\r\n$1\r\na\r\n",
                           "*1\r\n*3\r\n:5\r\n:4\r\n*3\r\n$1\r\nh\r\n:1\r\n$1\r\na\r\n",
                           "*1\r\n*3\r\n:0\r\n:1\r\n*2\r\n$1\r\nh\r\n:1\r\n"}) {
    SlotMap map;
    EXPECT_FALSE(ParseSlotMap(*SlotsReply(wire), {"asked", 1}, &map)) << wire;
  }
}

TEST(SlotTrouble, IsReadOffTheServersWords) {
  const SlotTrouble moved = ReadSlotTrouble("MOVED 3999 127.0.0.1:6381");
  EXPECT_EQ(moved.kind, Kind::kElsewhere);
  EXPECT_EQ(moved.to, (RedisAddress{"127.0.0.1", 6381}));
  const SlotTrouble ask = ReadSlotTrouble("ASK 3999 ::1:6381");
  EXPECT_EQ(ask.kind, Kind::kMoving);
  EXPECT_EQ(ask.to, (RedisAddress{"::1", 6381}));
  for (const char* moving :
       {"TRYAGAIN Multiple keys request during rehashing of slot",
        "ERR Script attempted to access a non local key in a cluster node script: 1, on "
        "@user_script:2.",
        "ERR Error running script: Lua script attempted to access a non local key in a cluster "
        "node"}) {
    EXPECT_EQ(ReadSlotTrouble(moving).kind, Kind::kMoving) << moving;
  }
  EXPECT_EQ(ReadSlotTrouble("CLUSTERDOWN Hash slot not served").kind, Kind::kDown);
  EXPECT_EQ(ReadSlotTrouble("NOSCRIPT No matching script").kind, Kind::kNone);
  EXPECT_EQ(ReadSlotTrouble("").kind, Kind::kNone);
}

TEST(SlotMap, OpenSlotsAreReadWithTheirTargets) {
  const std::vector<Migration> migrations = ParseMigrations(
      "aaa 10.0.0.1:7000@17000 myself,master - 0 0 1 connected 0-99 [5->-bbb] [200-<-ccc] "
      "[6->-gone] [99999->-bbb]\n"
      "bbb ::1:7001@17001,b.example master - 0 0 2 connected\n");
  ASSERT_EQ(migrations.size(), 3u);
  EXPECT_EQ(migrations[0], (Migration{5, true, {"bbb", {"::1", 7001}}}));
  EXPECT_EQ(migrations[0].target.address.hostname, "b.example");
  EXPECT_EQ(migrations[1], (Migration{200, false, {}}));
  EXPECT_EQ(migrations[2], (Migration{6, true, {}}));
}

}  // namespace
}  // namespace holdfast::redis
