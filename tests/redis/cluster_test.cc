// SPDX-License-Identifier: Apache-2.0
//
// A cluster of one server: how it is logged into, and under which names things lie there.
#include <gmock/gmock.h>

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "tests/redis/redis_test.h"
#include "tests/support/redis_cluster.h"

namespace holdfast::testing {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::StartsWith;
using Kind = StoreEvent::Kind;

class ClusterTest : public RedisTest {
 protected:
  // `options`: how it listens, where not plainly on a port of its own.
  void StartCluster(std::vector<std::string> options = {}, const std::string& password = "") {
    if (options.empty()) {
      port_ = FreePort();
      options = {"--port", absl::StrCat(port_), "--bind", "127.0.0.1"};
    }
    const std::vector<std::string> cluster = {"--cluster-enabled", "yes", "--cluster-port",
                                              absl::StrCat(FreePort())};
    options.insert(options.end(), cluster.begin(), cluster.end());
    if (!password.empty()) options.insert(options.end(), {"--requirepass", password});
    ASSERT_NO_FATAL_FAILURE(StartServer(options));
    if (!password.empty()) server_->Run({"AUTH", password});
    ASSERT_EQ(server_->Get({"CLUSTER", "ADDSLOTSRANGE", "0", "16383"}), "OK");
    ASSERT_TRUE(loop_.RunUntil([&] {
      return server_->Get({"CLUSTER", "INFO"}).find("cluster_state:ok") != std::string::npos;
    }));
  }
  std::string Url(const std::string& login = "") const {
    return absl::StrCat("redis+cluster://", login, "127.0.0.1:", port_, "/");
  }
  RedisStoreOptions At(const std::string& url) {
    RedisStoreOptions options = NoGrace();
    options.url = url;
    return options;
  }
  RedisStoreOptions On(const RedisCluster& cluster) {
    RedisStoreOptions options;
    options.url = cluster.url();
    options.prefix = "t:";
    options.no_grace = true;
    options.random = [] { return uint64_t{0}; };
    options.clock = &loop_.clock();
    return options;
  }

  int port_ = 0;
};

TEST_F(ClusterTest, WhatLiesBesideALockHasItsSlotsTag) {
  ASSERT_NO_FATAL_FAILURE(StartCluster());
  for (const std::string prefix : {"t:", ""}) {
    RedisStoreOptions options = At(Url());
    options.prefix = prefix;
    auto client = Up(options);
    As<Granted>(client->Ask(Acquire(Hold("k{tag}", "a"))));
    AcquireOp waiting = Acquire(Hold("k{tag}", "b"));
    waiting.attempt()->queue = QueueAction::kEnqueue;
    waiting.attempt()->place = {"daemon", 0};
    As<Busy>(client->Ask(waiting));
    EXPECT_EQ(As<KeyReport>(client->Ask(InspectOp{{"default", "k{tag}"}})).line.size(), 1u);
    const RawReply keys = server_->Run({"KEYS", "*"});
    const std::string lock = prefix.empty() ? "k{tag}" : "t:default:k{tag}";
    EXPECT_THAT(keys, Contains(lock));
    EXPECT_THAT(keys, Contains(StartsWith(prefix.empty() ? "#holdfast:state{" : "t:#state{")));
    EXPECT_THAT(keys, Contains(StartsWith(prefix + "#line:{")));
    As<Released>(client->Ask(Release(Hold("k{tag}", "a"))));
    server_->Run({"DEL", lock});
  }
}

TEST_F(ClusterTest, APasswordIsThatOfAllServers) {
  ASSERT_NO_FATAL_FAILURE(StartCluster({}, "s3cret"));
  auto wrong = Begin(At(Url(":no@")));
  const auto down = wrong->WaitEvent(Kind::kDown);
  ASSERT_TRUE(down.has_value());
  EXPECT_THAT(down->detail, HasSubstr("rejected the password"));
  auto right = Up(At(Url(":s3cret@")));
  As<Granted>(right->Ask(Acquire(Hold("k", "a"))));
}

TEST_F(ClusterTest, TlsChecksEachServersCertificate) {
  const Certificate certificate("IP:127.0.0.1");
  ASSERT_TRUE(certificate.made());
  port_ = FreePort();
  std::vector<std::string> options = certificate.ServerOptions(port_);
  options.insert(options.end(), {"--tls-cluster", "yes"});
  ASSERT_NO_FATAL_FAILURE(StartCluster(options));
  const std::string url = absl::StrCat("rediss+cluster://127.0.0.1:", port_, "/");
  auto trusted = Up(At(absl::StrCat(url, "?cacert=", certificate.cert())));
  As<Granted>(trusted->Ask(Acquire(Hold("k", "a"))));
  As<Subscribed>(trusted->Ask(SubscribeOp{{"default", "k"}}));
  auto unknown_issuer = Begin(At(url));
  const auto down = unknown_issuer->WaitEvent(Kind::kDown);
  ASSERT_TRUE(down.has_value());
  EXPECT_THAT(down->detail, HasSubstr("TLS failed"));
}

TEST_F(ClusterTest, AServerOfAClusterIsNoServerOfItsOwn) {
  ASSERT_NO_FATAL_FAILURE(StartCluster());
  auto client = Begin(At(server_->url()));
  const auto down = client->WaitEvent(Kind::kDown);
  ASSERT_TRUE(down.has_value());
  EXPECT_THAT(down->detail, HasSubstr("redis+cluster://"));
}

TEST_F(ClusterTest, AServerOfItsOwnIsNoCluster) {
  port_ = FreePort();
  ASSERT_NO_FATAL_FAILURE(StartServer({"--port", absl::StrCat(port_), "--bind", "127.0.0.1"}));
  auto client = Begin(At(Url()));
  const auto down = client->WaitEvent(Kind::kDown);
  ASSERT_TRUE(down.has_value());
  EXPECT_THAT(down->detail, HasSubstr("cluster support disabled"));
}

TEST_F(ClusterTest, WhoHasOnlyLookedAtAKeyHasNotSeenItsSlotInUse) {
  ASSERT_NO_FATAL_FAILURE(StartCluster());
  auto client = Up(At(Url()));
  loop_.RunFor(absl::Milliseconds(20));
  EXPECT_TRUE(As<KeyReport>(client->Ask(InspectOp{{"default", "k"}})).free());
  As<Granted>(client->Ask(Acquire(Hold("k", "a"))));
}

TEST_F(ClusterTest, AFlushOpensAGraceThatCountsFromThen) {
  ASSERT_NO_FATAL_FAILURE(StartCluster());
  RedisStoreOptions options = At(Url());
  options.max_lease = absl::Milliseconds(1500);
  auto client = Up(options);
  loop_.RunFor(absl::Milliseconds(5));  // no_grace covers a loss in the millisecond of the start
  As<Granted>(client->Ask(Acquire(Hold("k", "a"), absl::Milliseconds(1500))));
  server_->Run({"FLUSHALL"});
  const BootTime flushed = loop_.clock().Now();
  As<HoldGone>(client->Ask(RenewOp{Hold("k", "a"), absl::Milliseconds(1500)}));
  const BootTime noticed = loop_.clock().Now();
  EXPECT_TRUE(client->HasEvent(Kind::kForgot));
  // Other slots, later on.
  for (int i = 0; i < 5; ++i) {
    loop_.RunFor(absl::Milliseconds(200));
    const absl::Duration past = loop_.clock().Now() - noticed;
    const Result result =
        client->Ask(Acquire(Hold(absl::StrCat("other", i), "b"), options.max_lease));
    if (loop_.clock().Now() - flushed >= absl::Milliseconds(1490)) break;  // the test has stalled
    EXPECT_LE(As<InGrace>(result).remaining, absl::Milliseconds(1550) - past) << i;
  }
  ASSERT_TRUE(loop_.RunUntil(
      [&] {
        return std::holds_alternative<Granted>(
            client->Ask(Acquire(Hold("k", "b"), options.max_lease)));
      },
      absl::Seconds(10)));
  EXPECT_GE(loop_.clock().Now() - flushed, absl::Milliseconds(1490));
}

// The fast paths, which a cluster checks for differently (calm() in fast.lua).
class ClusterShortPathTest : public ClusterTest {
 protected:
  static constexpr absl::Duration kLease = absl::Minutes(10);

  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(StartCluster());
    RedisStoreOptions options = At(Url());
    options.max_lease = kLease;
    client_ = Up(options);
    first_token_ = As<Granted>(Take()).token;  // opens the slot
    As<Released>(GiveBack());
  }

  Result Take() { return client_->Ask(Acquire(Hold("k", "a"), kLease)); }
  Result GiveBack() { return client_->Ask(Release(Hold("k", "a"))); }
  std::string StateKey() { return server_->Get({"KEYS", "t:#state{*"}); }
  int64_t ServerSeconds() { return std::stoll(server_->Get({"TIME"})); }

  std::unique_ptr<StoreClient> client_;
  int64_t first_token_ = 0;
};

TEST_F(ClusterShortPathTest, AnUncontendedPairTakesIt) {
  // Only the general path writes this field in a cluster.
  server_->Run({"HDEL", StateKey(), "calm"});
  const int64_t token = As<Granted>(Take()).token;
  EXPECT_GT(token, first_token_);
  EXPECT_EQ(Field(StateKey(), "token"), absl::StrCat(token));
  EXPECT_EQ(server_->Get({"HEXISTS", StateKey(), "calm"}), "0");
  As<Released>(GiveBack());
  EXPECT_EQ(server_->Get({"EXISTS", "t:default:k"}), "0");
}

TEST_F(ClusterShortPathTest, ATokenExceedsOneThatAnotherDaemonGranted) {
  const int64_t ahead = first_token_ + 1'000'000'000'000;
  server_->Run({"HSET", StateKey(), "token", absl::StrCat(ahead)});
  EXPECT_GT(As<Granted>(Take()).token, ahead);
}

TEST_F(ClusterShortPathTest, NothingIsGrantedInAGracePeriodThatTheDaemonDoesNotKnow) {
  server_->Run({"HSET", StateKey(), "grace", absl::StrCat((ServerSeconds() + 1200) * 1000)});
  As<InGrace>(Take());
  EXPECT_EQ(server_->Get({"EXISTS", "t:default:k"}), "0");
}

TEST_F(ClusterShortPathTest, AnotherMarkerOpensTheSlotAgain) {
  const std::string incarnation = Field(StateKey(), "inc");
  server_->Run({"HSET", StateKey(), "inc", "another"});
  As<Granted>(Take());
  EXPECT_EQ(Field(StateKey(), "inc"), incarnation);
  server_->Run({"HSET", StateKey(), "inc", "another"});
  As<Released>(GiveBack());
  EXPECT_EQ(Field(StateKey(), "inc"), incarnation);
}

TEST_F(ClusterShortPathTest, AnotherDaemonsWatchSeesGrantAndRelease) {
  RedisStoreOptions options = At(Url());
  options.max_lease = kLease;
  auto watcher = Up(options);
  As<Subscribed>(watcher->Ask(WatchOp{"default", ""}));
  As<Granted>(Take());
  As<Released>(GiveBack());
  for (const KeyNews::Kind kind : {KeyNews::Kind::kGranted, KeyNews::Kind::kReleased}) {
    const std::optional<StoreEvent> event = watcher->WaitEvent(Kind::kNews);
    ASSERT_TRUE(event.has_value());
    EXPECT_EQ(event->news->kind, kind);
  }
}

// A release that passed an earlier request, which waits for the slot, would break their order.
TEST_F(ClusterTest, TheReleaseOfASoleHoldWaitsWhileItsSlotIsBeingMoved) {
  const auto cluster = RedisCluster::Start(2);
  ASSERT_NE(cluster, nullptr);
  auto client = Up(On(*cluster));
  As<Granted>(client->Ask(Acquire(Hold("k", "a"), absl::Seconds(20))));
  const size_t from = cluster->primary(0).Get({"EXISTS", "t:default:k"}) == "1" ? 0 : 1;
  RedisServer& source = cluster->primary(from);
  const std::string slot = source.Get({"CLUSTER", "KEYSLOT", "t:default:k"});
  source.Run({"CLUSTER", "SETSLOT", slot, "MIGRATING", cluster->id(1 - from)});
  const uint64_t release = client->Submit(Release(Hold("k", "a")));
  loop_.RunFor(absl::Milliseconds(100));
  EXPECT_FALSE(client->Answered(release));
  source.Run({"CLUSTER", "SETSLOT", slot, "STABLE"});
  As<Released>(client->Wait(release));
}

TEST_F(ClusterTest, ATakeoverDuringAMigrationFencesOutTheOldEpochAndReportsARevocation) {
  const auto cluster = RedisCluster::Start(2);
  ASSERT_NE(cluster, nullptr);
  auto client = Up(On(*cluster));
  HoldRef before = Hold("k", "a");
  before.session = "s";
  before.epoch = 2;  // of a resumable session
  HoldRef after = before;
  after.epoch = 3;
  const Granted granted = As<Granted>(client->Ask(Acquire(before, absl::Seconds(20))));
  As<Forced>(client->Ask(ForceOp{before.name, before.hold_id, /*immediate=*/false}));
  const size_t from = cluster->primary(0).Get({"EXISTS", "t:default:k"}) == "1" ? 0 : 1;
  RedisServer& source = cluster->primary(from);
  const std::string slot = source.Get({"CLUSTER", "KEYSLOT", "t:default:k"});
  source.Run({"CLUSTER", "SETSLOT", slot, "MIGRATING", cluster->id(1 - from)});

  // The other acquire shares a call with the takeover, and still has to wait.
  const uint64_t other = client->Submit(Acquire(Hold("k", "b")));
  AcquireOp takeover = Acquire(after, absl::Seconds(30));
  takeover.operation = operation::TakeOver{};
  const Granted taken = As<Granted>(client->Ask(takeover));
  EXPECT_EQ(taken.token, granted.token);
  EXPECT_LE(taken.lease_remaining, granted.lease_remaining);
  EXPECT_EQ(taken.revoked, LossReason::kForced);

  source.Run({"CLUSTER", "SETSLOT", slot, "STABLE"});
  EXPECT_FALSE(std::holds_alternative<Granted>(client->Wait(other)));
  As<HoldGone>(client->Ask(Release(before)));
}

TEST_F(ClusterTest, NothingIsDoneByHalvesWhileASlotIsBeingMoved) {
  const auto cluster = RedisCluster::Start(2);
  ASSERT_NE(cluster, nullptr);
  auto client = Up(On(*cluster));
  As<Granted>(client->Ask(Acquire(Hold("k", "a"), absl::Seconds(20))));
  AcquireOp waiting = Acquire(Hold("k", "b"));
  waiting.attempt()->queue = QueueAction::kEnqueue;
  waiting.attempt()->place = {"daemon", 0};
  As<Busy>(client->Ask(waiting));

  // The line has gone to the other server, lock and state have not.
  const std::string slot = cluster->primary(0).Get({"CLUSTER", "KEYSLOT", "t:default:k"});
  const bool at_first = cluster->primary(0).Get({"CLUSTER", "COUNTKEYSINSLOT", slot}) != "0";
  const size_t from = at_first ? 0 : 1;
  RedisServer& source = cluster->primary(from);
  RedisServer& target = cluster->primary(1 - from);
  const auto move = [&](const std::string& key) {
    source.Run({"MIGRATE", "127.0.0.1", absl::StrCat(cluster->port(1 - from)), key, "0", "5000"});
  };
  target.Run({"CLUSTER", "SETSLOT", slot, "IMPORTING", cluster->id(from)});
  source.Run({"CLUSTER", "SETSLOT", slot, "MIGRATING", cluster->id(1 - from)});
  for (const std::string& key : source.Run({"CLUSTER", "GETKEYSINSLOT", slot, "10"})) {
    if (key.find("#line") != std::string::npos) move(key);
  }
  const uint64_t release = client->Submit(Release(Hold("k", "a")));
  loop_.RunFor(absl::Milliseconds(100));
  EXPECT_FALSE(client->Answered(release));
  for (const std::string& key : source.Run({"CLUSTER", "GETKEYSINSLOT", slot, "10"})) move(key);
  target.Run({"CLUSTER", "SETSLOT", slot, "NODE", cluster->id(1 - from)});
  source.Run({"CLUSTER", "SETSLOT", slot, "NODE", cluster->id(1 - from)});
  EXPECT_EQ(As<Released>(client->Wait(release)).handed_to, "daemon");
}

}  // namespace
}  // namespace holdfast::testing
