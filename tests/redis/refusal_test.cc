// SPDX-License-Identifier: Apache-2.0
//
// Redis answers, and does not do it. Then that one request fails, it is said whether some of it may
// have been done, and asking again later is worth while.
#include <gmock/gmock.h>

#include "absl/strings/str_cat.h"
#include "tests/redis/redis_test.h"

namespace holdfast::testing {
namespace {

using ::testing::HasSubstr;
using Kind = StoreEvent::Kind;

class RefusalTest : public RedisTest {
 protected:
  void SetUp() override {
    StartServer();
    if (server_ != nullptr) client_ = Up(NoGrace());
  }
  void TearDown() override {
    EXPECT_TRUE(client_ == nullptr || client_->unexpected_replies() == 0);
  }

  static AcquireOp Fifo(const std::string& key, const std::string& owner) {
    AcquireOp op = Acquire(Hold(key, owner));
    op.attempt()->queue = QueueAction::kEnqueue;
    op.attempt()->place = {"this-daemon", 1};
    return op;
  }

  void ExpectRefused(decltype(StoreRequest::op) op, const std::string& words) {
    const StoreFailure failure = As<StoreFailure>(client_->Ask(std::move(op)));
    EXPECT_EQ(failure.kind, StoreFailureKind::kRefused);
    EXPECT_FALSE(failure.maybe_applied) << failure.message;
    EXPECT_THAT(failure.message, HasSubstr(words));
  }

  // All kinds of requests but acquires of `held`, which is held.
  void ExpectAllRefused(const HoldRef& held, const std::string& words) {
    ExpectRefused(Acquire(Hold("free", "a")), words);
    AcquireOp noted = Acquire(Hold("free", "a"));
    noted.note = "by the longer way";
    noted.mode = Mode::kShared;
    ExpectRefused(noted, words);
    ExpectRefused(Release(held), words);
    ExpectRefused(RenewOp{held, absl::Seconds(5)}, words);
    ExpectRefused(ForceOp{held.name, "", true}, words);
  }

  std::unique_ptr<StoreClient> client_;
};

TEST_F(RefusalTest, ARefusedRequestFailsAloneAndNotItsCall) {
  server_->Run({"SET", "t:#line:default:bad", "no line"});
  const HoldRef given = Hold("given", "a");
  As<Granted>(client_->Ask(Acquire(given, absl::Seconds(20))));
  AcquireOp hurried = Acquire(Hold("bad", "h"));
  hurried.attempt()->queue = QueueAction::kWait;
  hurried.attempt()->others_wait = true;
  const uint64_t before = client_->Submit(Acquire(Hold("before", "a"), absl::Seconds(20)));
  const uint64_t refused = client_->Submit(Fifo("bad", "a"));
  const uint64_t released = client_->Submit(Release(given));
  const uint64_t taken = client_->Submit(hurried);
  const uint64_t given_back = client_->Submit(Release(hurried.hold));
  const uint64_t after = client_->Submit(Fifo("after", "a"));
  client_->store().Flush();

  As<Granted>(client_->Wait(before));
  const StoreFailure failure = As<StoreFailure>(client_->Wait(refused));
  EXPECT_EQ(failure.kind, StoreFailureKind::kRefused);
  EXPECT_THAT(failure.message, HasSubstr("WRONGTYPE"));
  EXPECT_TRUE(As<Released>(client_->Wait(released)).freed);
  As<Granted>(client_->Wait(taken));
  EXPECT_TRUE(As<Released>(client_->Wait(given_back)).freed);
  As<Granted>(client_->Wait(after));
  EXPECT_EQ(server_->Get({"GET", "t:#line:default:bad"}), "no line") << "not ours to touch";
  EXPECT_FALSE(client_->HasEvent(Kind::kDown));
  EXPECT_TRUE(As<KeyReport>(client_->Ask(InspectOp{{"default", "bad"}})).free());
}

TEST_F(RefusalTest, TooFewReplicasAreForNowAndNothingIsDone) {
  const HoldRef held = Hold("held", "a");
  As<Granted>(client_->Ask(Acquire(held, absl::Seconds(20))));
  server_->Run({"CONFIG", "SET", "min-replicas-to-write", "1"});
  ExpectAllRefused(held, "NOREPLICAS");
  EXPECT_EQ(As<KeyReport>(client_->Ask(InspectOp{held.name})).holders.size(), 1u);
  server_->Run({"CONFIG", "SET", "min-replicas-to-write", "0"});
  As<Renewed>(client_->Ask(RenewOp{held, absl::Seconds(5)}));
  EXPECT_TRUE(As<Released>(client_->Ask(Release(held))).freed);
  EXPECT_EQ(KeysLeft(), 0);
  EXPECT_FALSE(client_->HasEvent(Kind::kDown));
}

TEST_F(RefusalTest, WhatTheUserMayNotDoIsForNowToo) {
  const HoldRef held = Hold("held", "a");
  As<Granted>(client_->Ask(Acquire(held, absl::Seconds(20))));
  server_->Run({"ACL", "SETUSER", "default", "-evalsha"});
  ExpectAllRefused(held, "permission");
  server_->Run({"ACL", "SETUSER", "default", "+evalsha"});
  EXPECT_TRUE(As<Released>(client_->Ask(Release(held))).freed);
}

TEST_F(RefusalTest, ALockThatCannotBeGivenAnEndIsNotLeftBehind) {
  server_->Run({"ACL", "SETUSER", "default", "-pexpireat"});
  const StoreFailure failure = As<StoreFailure>(client_->Ask(Acquire(Hold("k", "a"))));
  EXPECT_EQ(failure.kind, StoreFailureKind::kRefused);
  EXPECT_EQ(KeysLeft(), 0);
}

// What ordinary requests use beyond others is no reason to refuse them.
TEST_F(RefusalTest, WhoMayNotAskHowLongALockLastsTakesIt) {
  As<Granted>(client_->Ask(Acquire(Hold("k1", "a"))));
  server_->Run({"ACL", "SETUSER", "default", "-pttl"});
  const HoldRef held = Hold("k2", "a");
  As<Granted>(client_->Ask(Acquire(held)));
  EXPECT_TRUE(As<Released>(client_->Ask(Release(held))).freed);
}

TEST_F(RefusalTest, AStateThatIsNoneIsAnErrorOfNoKey) {
  server_->Run({"SET", "t:#state", "no state"});
  ExpectRefused(Acquire(Hold("k", "a")), "WRONGTYPE");
}

TEST_F(RefusalTest, AServerThatBecameAReplicaIsGivenUpAndNothingWasDone) {
  const HoldRef held = Hold("held", "a");
  As<Granted>(client_->Ask(Acquire(held, absl::Seconds(20))));
  server_->Run({"CONFIG", "SET", "replica-serve-stale-data", "yes"});
  server_->Run({"REPLICAOF", "127.0.0.1", "1"});
  const uint64_t acquired = client_->Submit(Acquire(Hold("free", "a")));
  const uint64_t released = client_->Submit(Release(held));
  client_->store().Flush();
  for (const uint64_t id : {acquired, released}) {
    const StoreFailure failure = As<StoreFailure>(client_->Wait(id));
    EXPECT_EQ(failure.kind, StoreFailureKind::kUnreachable);
    EXPECT_FALSE(failure.maybe_applied) << failure.message;
    EXPECT_THAT(failure.message, HasSubstr("not a primary"));
  }
  EXPECT_TRUE(client_->WaitEvent(Kind::kDown).has_value());
}

}  // namespace
}  // namespace holdfast::testing
