// SPDX-License-Identifier: Apache-2.0
//
// The fast paths of a handoff between daemons, in states that tests/differential does not reach.
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/redis/redis_test.h"

namespace holdfast::testing {
namespace {

class HandoffTest : public RedisTest {
 protected:
  static constexpr const char* kLock = "t:default:k";
  static constexpr const char* kFarAhead = "99999999999999";

  void SetUp() override {
    StartServer();
    if (server_ != nullptr) Connect(NoGrace());
  }

  // The first grant turns the fast paths on.
  void Connect(const RedisStoreOptions& options) {
    client_ = Up(options);
    As<Granted>(client_->Ask(Acquire(Hold("first", "a"))));
  }

  static AcquireOp Waiter(QueueAction action) {
    AcquireOp op = Acquire(Hold("k", "waiter"), absl::Seconds(20));
    op.attempt()->queue = action;
    op.attempt()->place.daemon = "here";
    return op;
  }

  HoldRef Take() {
    HoldRef hold = Hold("k", "holder");
    server_->Run({"DEL", kLock});
    server_->Run({"HDEL", "t:#state", std::string("=") + kLock});
    As<Granted>(client_->Ask(Acquire(hold, absl::Seconds(20))));
    return hold;
  }

  void Reserve(const std::string& daemon, const std::string& until = kFarAhead) {
    server_->Run({"HSET", kLock, "#k", until, "#r", daemon, "#w", "1"});
  }

  std::unique_ptr<StoreClient> client_;
};

TEST_F(HandoffTest, AReleaseAndAClaimDoNotReadTheWholeLock) {
  const HoldRef holder = Take();
  As<Busy>(client_->Ask(Waiter(QueueAction::kEnqueue)));
  server_->Run({"ZADD", "t:#line:default:k", "0", "there\0370"});
  server_->Run({"HSET", "t:#alive", "there", kFarAhead});
  server_->Run({"ACL", "SETUSER", "default", "-hgetall"});
  EXPECT_EQ(As<Released>(client_->Ask(Release(holder))).handed_to, "there");
  server_->Run({"DEL", kLock});
  Reserve("there");
  EXPECT_EQ(As<Busy>(client_->Ask(Waiter(QueueAction::kDequeue))).handed_to, "there");
  Reserve("here");
  EXPECT_TRUE(As<Granted>(client_->Ask(Waiter(QueueAction::kDequeue))).others_first);
  EXPECT_EQ(server_->Get({"HLEN", kLock}), "5");
  EXPECT_EQ(server_->Get({"ZCARD", "t:#line:default:k"}), "1");
}

TEST_F(HandoffTest, AClaimDoesNotDisplaceAForeignHolder) {
  Reserve("here");
  server_->Run({"HSET", kLock, "foreign", "1"});
  EXPECT_EQ(As<Busy>(client_->Ask(Waiter(QueueAction::kDequeue))).holders.size(), 1U);
  server_->Run({"HDEL", kLock, "#w"});  // as many fields as a reservation has
  EXPECT_EQ(As<Busy>(client_->Ask(Waiter(QueueAction::kDequeue))).holders.size(), 1U);
}

TEST_F(HandoffTest, AClaimOfAWatchedKeyHasItsEvent) {
  As<Subscribed>(client_->Ask(WatchOp{"default", "k"}));
  As<Granted>(client_->Ask(Acquire(Hold("unwatched", "a"))));  // turns the fast paths on again
  Reserve("here");
  As<Granted>(client_->Ask(Waiter(QueueAction::kDequeue)));
  EXPECT_TRUE(loop_.RunUntil([&] {
    return std::ranges::any_of(client_->events(), [](const StoreEvent& event) {
      return event.news != nullptr && event.news->name.key == "k" &&
             event.news->kind == KeyNews::Kind::kGranted;
    });
  }));
}

TEST_F(HandoffTest, AReservationThatHasEndedKeepsNobodyOut) {
  Reserve("there", "1000");
  As<Granted>(client_->Ask(Waiter(QueueAction::kEnqueue)));
}

TEST_F(HandoffTest, AWaiterDoesNotTouchWhatIsNoLock) {
  const std::string record = "#h" + std::string(Hold("k", "holder").hold_id);
  const std::string huge(40, '9');
  const std::vector<std::pair<std::string, std::string>> damages = {
      {"#t", "0"},
      {"#t", huge},
      {"#l", "x"},
      {"second-owner", "1"},
      {"#hsecond", "x"},
      {record, "x"},
      {record, "1\0371\037" + huge + "\0370\0370\0371\037s1"},
      {record, "1\037" + huge + "\0371\0370\0370\0371\037s1"}};
  for (const auto& [field, value] : damages) {
    Take();
    server_->Run({"HSET", kLock, field, value});
    const std::vector<std::string> before = Fields(kLock);
    EXPECT_EQ(As<StoreFailure>(client_->Ask(Waiter(QueueAction::kEnqueue))).kind,
              StoreFailureKind::kWrongType)
        << field;
    EXPECT_EQ(Fields(kLock), before) << field;
  }
}

TEST_F(HandoffTest, AClaimThatCannotExpireIsNotLeftBehind) {
  Reserve("here");
  server_->Run({"ACL", "SETUSER", "default", "-pexpireat"});
  As<StoreFailure>(client_->Ask(Waiter(QueueAction::kDequeue)));
  EXPECT_EQ(server_->Get({"EXISTS", kLock}), "0");
}

TEST_F(HandoffTest, AClaimSucceedsWhenRedisIsFull) {
  Reserve("here");
  server_->Run({"CONFIG", "SET", "maxmemory", "1"});
  As<Granted>(client_->Ask(Waiter(QueueAction::kDequeue)));
}

TEST_F(HandoffTest, AClaimedKeyIsAWriteLockToRedisson) {
  RedisStoreOptions options = NoGrace();
  options.prefix = "";
  Connect(options);
  server_->Run({"HSET", "k", "#k", kFarAhead, "#r", "here", "#w", "1", "mode", "write"});
  As<Granted>(client_->Ask(Waiter(QueueAction::kDequeue)));
  EXPECT_EQ(Field("k", "mode"), "write");
}

}  // namespace
}  // namespace holdfast::testing
