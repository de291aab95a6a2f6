// SPDX-License-Identifier: Apache-2.0
//
// Incarnations: when nothing is granted, and when it is again.
#include <gmock/gmock.h>
#include <unistd.h>

#include "absl/strings/str_cat.h"
#include "tests/redis/redis_test.h"

namespace holdfast::testing {
namespace {

using ::testing::HasSubstr;
using Kind = StoreEvent::Kind;

class GraceTest : public RedisTest {
 protected:
  void SetUp() override { StartServer(); }

  // What the marker's rules say to a daemon that starts now.
  absl::Duration GraceOf(StoreClient& client) {
    const Result result = client.Ask(Acquire(Hold("probe", "a")));
    if (std::holds_alternative<Granted>(result)) return absl::ZeroDuration();
    return As<InGrace>(result).remaining;
  }

  RedisStoreOptions Short(bool no_grace) {
    RedisStoreOptions options = Options();
    options.max_lease = kShortSpan;
    options.no_grace = no_grace;
    return options;
  }

  AcquireOp ReadLock(const std::string& owner) {
    AcquireOp op = Acquire(Hold("k", owner));
    op.hold.hold_id = owner;
    op.mode = Mode::kShared;
    return op;
  }

  AcquireOp ReclaimedReadLock(const std::string& owner, int64_t token) {
    AcquireOp op = ReadLock(owner);
    op.operation = operation::Reclaim{.token = token};
    return op;
  }
};

TEST_F(GraceTest, AYoungServerWithoutMarkerIsInGraceForWhatRemains) {
  auto client = Up(Options());
  const auto grace = client->WaitEvent(Kind::kGrace);
  ASSERT_TRUE(grace.has_value());
  EXPECT_GT(grace->remaining, absl::Seconds(20));
  EXPECT_LE(grace->remaining, absl::Seconds(30));
  const Result result = client->Ask(Acquire(Hold("k", "a")));
  EXPECT_GT(As<InGrace>(result).remaining, absl::Seconds(20));
  EXPECT_EQ(KeysLeft(), 0);
}

TEST_F(GraceTest, AnOldServerThatNeverKnewHoldfastHasNone) {
  ASSERT_TRUE(WaitForUptime(4));
  auto client = Up(Short(false));
  EXPECT_EQ(GraceOf(*client), absl::ZeroDuration());
}

TEST_F(GraceTest, AnOldServerWhoseStatisticsWereResetIsNotTrusted) {
  ASSERT_TRUE(WaitForUptime(4));
  server_->Run({"CONFIG", "RESETSTAT"});
  auto client = Up(Short(false));
  EXPECT_GT(GraceOf(*client), 0.4 * kShortSpan);
}

TEST_F(GraceTest, AnOldServerThatWasFlushedIsNotTrusted) {
  ASSERT_TRUE(WaitForUptime(4));
  server_->Run({"FLUSHDB"});
  auto client = Up(Short(false));
  EXPECT_GT(GraceOf(*client), 0.4 * kShortSpan);
}

TEST_F(GraceTest, ALossUnnoticedByStatisticsIsNoticedByADaemonThatKnewTheMarker) {
  ASSERT_TRUE(WaitForUptime(4));
  auto client = Up(Short(false));
  server_->Run({"DEL", "t:#state"});
  server_->Run({"CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"});
  ASSERT_TRUE(client->WaitEvent(Kind::kDown).has_value());
  ASSERT_TRUE(client->WaitEvent(Kind::kUp).has_value());
  EXPECT_GT(GraceOf(*client), absl::ZeroDuration());
}

TEST_F(GraceTest, NoGraceSkipsAndEndsIt) {
  auto first = Up(Options());
  EXPECT_GT(GraceOf(*first), absl::ZeroDuration());
  auto second = Up(NoGrace());
  EXPECT_EQ(GraceOf(*second), absl::ZeroDuration());
  EXPECT_EQ(GraceOf(*first), absl::ZeroDuration());
}

TEST_F(GraceTest, ASecondDaemonFindsTheMarkerAndOpensNothing) {
  auto first = Up(NoGrace());
  auto second = Up(Options());
  EXPECT_EQ(GraceOf(*second), absl::ZeroDuration());
  As<Released>(second->Ask(Release(Hold("probe", "a"))));
  EXPECT_EQ(GraceOf(*first), absl::ZeroDuration());
}

TEST_F(GraceTest, ARestartedServerGrantsNothingUntilEveryLeaseIsOver) {
  RedisStoreOptions options = Short(true);
  auto client = Up(options);
  const Granted before = As<Granted>(client->Ask(Acquire(Hold("k", "a"))));
  ASSERT_TRUE(server_->RestartEmpty());
  ASSERT_TRUE(client->WaitEvent(Kind::kDown).has_value());
  ASSERT_TRUE(client->WaitEvent(Kind::kUp).has_value());
  const auto grace = client->WaitEvent(Kind::kGrace);
  ASSERT_TRUE(grace.has_value());
  EXPECT_GT(grace->remaining, 0.4 * kShortSpan);
  As<InGrace>(client->Ask(Acquire(Hold("k", "b"))));
  As<HoldGone>(client->Ask(RenewOp{Hold("k", "a"), absl::Milliseconds(250)}));
  const auto end = client->WaitEvent(Kind::kGrace, 5 * kShortSpan);
  ASSERT_TRUE(end.has_value());
  EXPECT_EQ(end->remaining, absl::ZeroDuration());
  const Granted after = As<Granted>(client->Ask(Acquire(Hold("k", "b"))));
  EXPECT_GT(after.token, before.token);
}

TEST_F(GraceTest, AFlushOnAnOpenConnectionIsNotMissed) {
  auto client = Up(Short(true));
  auto other = Up(Short(false));
  const Granted before = As<Granted>(client->Ask(Acquire(Hold("k", "a"))));
  client->ForgetEvents();
  other->ForgetEvents();
  server_->Run({"FLUSHALL"});
  const uint64_t acquired = client->Submit(Acquire(Hold("k", "b")));
  const uint64_t renewed = client->Submit(RenewOp{Hold("k", "a"), absl::Milliseconds(250)});
  const uint64_t released = client->Submit(Release(Hold("k", "a")));
  EXPECT_GT(As<InGrace>(client->Wait(acquired)).remaining, 0.4 * kShortSpan);
  As<HoldGone>(client->Wait(renewed));
  As<HoldGone>(client->Wait(released));
  As<InGrace>(other->Ask(Acquire(Hold("k", "c"))));
  const auto grace = client->WaitEvent(Kind::kGrace);
  ASSERT_TRUE(grace.has_value());
  EXPECT_GT(grace->remaining, 0.4 * kShortSpan);
  const auto end = client->WaitEvent(Kind::kGrace, 5 * kShortSpan);
  ASSERT_TRUE(end.has_value());
  EXPECT_EQ(end->remaining, absl::ZeroDuration());
  EXPECT_GT(As<Granted>(client->Ask(Acquire(Hold("k", "b")))).token, before.token);
  EXPECT_FALSE(client->HasEvent(Kind::kDown));
  EXPECT_FALSE(other->HasEvent(Kind::kDown));
}

TEST_F(GraceTest, AFlushThatAnotherDaemonNoticedIsHeardOfBeforeAnyAnswer) {
  auto client = Up(NoGrace());
  auto other = Up(Options());
  const Granted held = As<Granted>(client->Ask(Acquire(Hold("k", "a"))));
  client->ForgetEvents();
  server_->Run({"FLUSHALL"});
  As<InGrace>(other->Ask(Acquire(Hold("k", "b"))));
  As<HoldGone>(client->Ask(RenewOp{Hold("k", "a"), absl::Seconds(10)}));
  EXPECT_TRUE(client->HasEvent(Kind::kForgot));
  EXPECT_TRUE(client->HasEvent(Kind::kGrace));

  AcquireOp back = Acquire(Hold("k", "a"));
  back.operation = operation::Reclaim{.token = held.token, .count = 1};
  const Granted again = As<Granted>(client->Ask(back));
  EXPECT_EQ(again.token, held.token);
  EXPECT_TRUE(again.replayed);
  EXPECT_NE(server_->Get({"PTTL", "t:default:k"}), "-1");
}

TEST_F(GraceTest, AReclaimMayOverfillASemaphoreButAGrantMayNot) {
  auto client = Up(NoGrace());
  const auto permit = [&](const std::string& owner, int64_t token) {
    AcquireOp op = Acquire(Hold("k", owner));
    op.hold.hold_id = owner + std::to_string(token);
    op.mode = Mode::kPermit;
    op.limit = 1;
    if (token != 0) op.operation = operation::Reclaim{.token = token};
    return op;
  };
  server_->Run({"FLUSHALL"});
  As<InGrace>(client->Ask(permit("c", 0)));
  As<Granted>(client->Ask(permit("a", 100)));
  EXPECT_EQ(As<Granted>(client->Ask(permit("b", 200))).token, 200);
  // The same owner released its permit and took another.
  EXPECT_EQ(As<Granted>(client->Ask(permit("b", 300))).token, 300);
  As<HoldGone>(client->Ask(permit("b", 200)));
  EXPECT_EQ(As<KeyReport>(client->Ask(InspectOp{Hold("k", "a").name})).holds, 2u);

  server_->Run({"HSET", "t:#state", "grace", "0"});
  As<Released>(client->Ask(ReleaseOp{permit("a", 100).hold, ReleaseKind::kAll, ""}));
  As<Busy>(client->Ask(permit("c", 0)));
  As<Released>(client->Ask(ReleaseOp{permit("b", 300).hold, ReleaseKind::kAll, ""}));
  As<Granted>(client->Ask(permit("c", 0)));
}

// Each of two primaries granted a reader. To refuse the older one would leave it unprotected.
TEST_F(GraceTest, AReclaimedReaderJoinsReadersWithAGreaterTokenAndKeepsWritersOut) {
  auto client = Up(NoGrace());
  const int64_t token = As<Granted>(client->Ask(ReadLock("newer"))).token;
  server_->Run({"HSET", "t:#state", "inc", "another:life", "calm", ""});
  As<Granted>(client->Ask(ReclaimedReadLock("older", token - 1)));

  server_->Run({"HSET", "t:#state", "grace", "0"});
  EXPECT_EQ(As<Granted>(client->Ask(ReadLock("later"))).token, token);
  for (const char* owner : {"newer", "later"})
    As<Released>(client->Ask(Release(ReadLock(owner).hold)));
  As<Busy>(client->Ask(Acquire(Hold("k", "writer"))));
  As<Released>(client->Ask(Release(ReadLock("older").hold)));
  EXPECT_GT(As<Granted>(client->Ask(Acquire(Hold("k", "writer")))).token, token);
}

TEST_F(GraceTest, ARefusedReaderKeepsAKeyWithoutARecordTakenForItsOwnLease) {
  auto client = Up(NoGrace());
  AcquireOp first = ReadLock("first");
  first.lease = absl::Seconds(10);
  const int64_t token = As<Granted>(client->Ask(first)).token;
  server_->Run({"DEL", "t:default:k"});
  server_->Run({"HSET", "t:#state", "inc", "another:life", "calm", ""});
  AcquireOp second = ReclaimedReadLock("second", token);
  second.lease = absl::Seconds(30);
  As<HoldGone>(client->Ask(second));

  server_->Run({"HSET", "t:#state", "grace", "0"});
  EXPECT_GT(As<Busy>(client->Ask(Acquire(Hold("k", "writer")))).free_in, first.lease);
}

TEST_F(GraceTest, AReleaseAfterAFlushIsTriedAgainAndOpensGraceToo) {
  auto client = Up(Short(true));
  As<Granted>(client->Ask(Acquire(Hold("k", "a"))));
  client->ForgetEvents();
  server_->Run({"FLUSHALL"});
  As<HoldGone>(client->Ask(Release(Hold("k", "a"))));
  EXPECT_TRUE(client->HasEvent(Kind::kGrace));
  As<InGrace>(client->Ask(Acquire(Hold("k", "b"))));
}

TEST_F(GraceTest, WhatIsHeldIsRenewedAndReleasedInGraceButGrantedToNobody) {
  auto client = Up(NoGrace());
  const HoldRef a = Hold("k", "a");
  As<Granted>(client->Ask(Acquire(a, absl::Seconds(20))));
  // Another life wrote its marker over the same data, as a failover does.
  server_->Run({"HSET", "t:#state", "inc", "another:life", "calm", ""});
  As<InGrace>(client->Ask(Acquire(Hold("k2", "b"))));
  // The data may be older than a release by this very owner.
  As<InGrace>(client->Ask(Acquire(a)));
  EXPECT_EQ(As<Renewed>(client->Ask(RenewOp{a, absl::Seconds(30)})).lease_remaining,
            absl::Seconds(30));
  EXPECT_TRUE(As<Released>(client->Ask(Release(a, ReleaseKind::kAll))).freed);
  As<InGrace>(client->Ask(Acquire(a)));
}

// An ordinary request that has a call for itself looks at nothing of the state but `calm`.
TEST_F(GraceTest, AGraceThatOneDaemonOpensIsOneForOrdinaryRequestsOfAnother) {
  auto first = Up(NoGrace());
  As<Granted>(first->Ask(Acquire(Hold("k1", "a"))));
  As<Granted>(first->Ask(Acquire(Hold("k2", "a"))));
  EXPECT_NE(Field("t:#state", "calm"), "");
  server_->Run({"HSET", "t:#state", "inc", "another:life"});
  auto second = Up(Options());
  As<InGrace>(second->Ask(Acquire(Hold("k3", "b"))));
  EXPECT_EQ(Field("t:#state", "calm"), "");
  As<InGrace>(first->Ask(Acquire(Hold("k4", "a"))));
}

TEST_F(GraceTest, TheLongestLeaseEverSeenDecides) {
  auto long_leases = Up(NoGrace());
  auto short_leases = Up(Short(false));
  server_->Run({"HSET", "t:#state", "inc", "another:life"});
  EXPECT_GT(As<InGrace>(short_leases->Ask(Acquire(Hold("k", "a")))).remaining, absl::Seconds(20));
}

TEST_F(GraceTest, DataOfANewerFormatIsRefused) {
  server_->Run({"HSET", "t:#state", "format", "2", "inc", "x:y", "grace", "0", "token", "7"});
  auto client = Begin(NoGrace());
  const auto down = client->WaitEvent(Kind::kDown);
  ASSERT_TRUE(down.has_value());
  EXPECT_THAT(down->detail, HasSubstr("format 2"));
  loop_.RunFor(absl::Milliseconds(200));
  EXPECT_FALSE(client->HasEvent(Kind::kUp));
  EXPECT_EQ(Field("t:#state", "inc"), "x:y");
  EXPECT_EQ(As<StoreFailure>(client->Ask(Acquire(Hold("k", "a")))).kind,
            StoreFailureKind::kUnreachable);
}

TEST_F(GraceTest, AReplicaIsRefusedUntilItIsPromoted) {
  server_->Run({"REPLICAOF", "127.0.0.1", "1"});
  auto client = Begin(Options());
  const auto down = client->WaitEvent(Kind::kDown);
  ASSERT_TRUE(down.has_value());
  EXPECT_THAT(down->detail, HasSubstr("replica"));
  server_->Run({"REPLICAOF", "NO", "ONE"});
  ASSERT_TRUE(client->WaitEvent(Kind::kUp).has_value());
  EXPECT_GT(GraceOf(*client), absl::Seconds(20));
}

TEST_F(GraceTest, AServerDemotedUnderAnOpenConnectionIsLeft) {
  auto client = Up(NoGrace());
  As<Granted>(client->Ask(Acquire(Hold("k", "a"))));
  server_->Run({"REPLICAOF", "127.0.0.1", "1"});
  EXPECT_EQ(As<StoreFailure>(client->Ask(Acquire(Hold("k2", "a")))).kind,
            StoreFailureKind::kUnreachable);
  ASSERT_TRUE(client->WaitEvent(Kind::kDown).has_value());
  server_->Run({"REPLICAOF", "NO", "ONE"});
  ASSERT_TRUE(client->WaitEvent(Kind::kUp).has_value());
  As<InGrace>(client->Ask(Acquire(Hold("k2", "a"))));  // the replication id is another one
}

// An address that leads to one server, and then to another: a service's name, a proxy.
class MovedTest : public GraceTest {
 protected:
  void SetUp() override {
    GraceTest::SetUp();
    other_ = RedisServer::Start();
    ASSERT_NE(other_, nullptr);
    address_ = server_->folder() + "/address.sock";
    LeadTo(server_.get());
  }

  void LeadTo(RedisServer* server) {
    unlink(address_.c_str());
    if (server != nullptr) {
      ASSERT_EQ(symlink(server->socket_path().c_str(), address_.c_str()), 0);
    }
    for (RedisServer* each : {server_.get(), other_.get()}) {
      each->Run({"CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"});
    }
  }

  // Whoever is connected comes to the other server.
  void Move(StoreClient& client, RedisServer* server) {
    client.ForgetEvents();
    LeadTo(server);
    ASSERT_TRUE(client.WaitEvent(Kind::kDown).has_value());
    ASSERT_TRUE(client.WaitEvent(Kind::kUp).has_value());
  }

  RedisStoreOptions ByAddress(bool no_grace) {
    RedisStoreOptions options = Short(no_grace);
    options.url = absl::StrCat("redis+unix://", address_);
    return options;
  }

  void LetGraceEnd(StoreClient& client) {
    ASSERT_TRUE(
        loop_.RunUntil([&] { return GraceOf(client) == absl::ZeroDuration(); }, 5 * kShortSpan));
    As<Released>(client.Ask(Release(Hold("probe", "a"))));
  }

  std::unique_ptr<RedisServer> other_;
  std::string address_;
};

TEST_F(MovedTest, AnOldEmptyServerIsNotNewToWhoComesFromAnother) {
  ASSERT_TRUE(WaitForUptime(5));
  auto client = Up(ByAddress(true));
  As<Granted>(client->Ask(Acquire(Hold("k", "a"))));
  Move(*client, other_.get());
  EXPECT_GT(As<InGrace>(client->Ask(Acquire(Hold("k", "b")))).remaining, 0.4 * kShortSpan);
}

TEST_F(MovedTest, EachOfTwoKnownServersIsInGraceWhenItsTurnComes) {
  RedisStoreOptions direct = Short(true);
  direct.url = other_->url();
  Up(direct);
  auto client = Up(ByAddress(true));
  for (RedisServer* next : {other_.get(), server_.get(), other_.get()}) {
    As<Granted>(client->Ask(Acquire(Hold("k", "a"))));
    Move(*client, next);
    EXPECT_GT(As<InGrace>(client->Ask(Acquire(Hold("k", "b")))).remaining, 0.4 * kShortSpan);
    LetGraceEnd(*client);
  }
}

TEST_F(MovedTest, TokensGoOnWhereTheOtherServerLeftThem) {
  auto client = Up(ByAddress(true));
  server_->Run({"HSET", "t:#state", "token", "9000000000000000"});  // its clock is far ahead
  const Granted before = As<Granted>(client->Ask(Acquire(Hold("k", "a"))));
  EXPECT_GT(before.token, 9'000'000'000'000'000);
  Move(*client, other_.get());
  LetGraceEnd(*client);
  EXPECT_GT(As<Granted>(client->Ask(Acquire(Hold("k", "b")))).token, before.token);
}

TEST_F(MovedTest, WhoComesLateToARestartedServerOpensNoSecondGrace) {
  auto late = Up(ByAddress(true));
  auto first = Up(Short(false));
  LeadTo(nullptr);
  ASSERT_TRUE(server_->RestartEmpty());
  ASSERT_TRUE(first->WaitEvent(Kind::kDown).has_value());
  ASSERT_TRUE(first->WaitEvent(Kind::kUp).has_value());
  LetGraceEnd(*first);
  late->ForgetEvents();
  LeadTo(server_.get());
  ASSERT_TRUE(late->WaitEvent(Kind::kUp).has_value());
  EXPECT_EQ(GraceOf(*late), absl::ZeroDuration());
}

}  // namespace
}  // namespace holdfast::testing
