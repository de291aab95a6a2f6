// SPDX-License-Identifier: Apache-2.0
//
// What the service over ZooKeeper does when servers fail, three of which make an ensemble here.
#include <algorithm>
#include <map>
#include <random>

#include "src/store/zookeeper/zookeeper_service.h"
#include "tests/services/counter.h"
#include "tests/support/relay.h"
#include "tests/support/zookeeper_servers.h"

namespace holdfast::testing {
namespace {

using versioned::Reply;
using versioned::Version;
using Kind = versioned::Reply::Kind;

class ZooKeeperFaults : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { servers_ = ZooKeeperServers::Start(3); }
  static void TearDownTestSuite() { servers_.reset(); }
  void SetUp() override {
    ASSERT_NE(servers_, nullptr) << "ZooKeeper did not start";
    client_ = Connect(servers_->addresses());
  }
  void TearDown() override {
    client_.reset();
    if (servers_ == nullptr) return;
    for (size_t i = 0; i < servers_->size(); ++i) {
      EXPECT_TRUE(servers_->runs(i) || servers_->Launch(i));
    }
    EXPECT_TRUE(servers_->WaitUntilServing());
  }

  std::unique_ptr<ServiceClient> Connect(const std::string& addresses,
                                         absl::Duration max_lease = {}) {
    const std::string test = ::testing::UnitTest::GetInstance()->current_test_info()->name();
    auto service = MakeZooKeeperService({.url = absl::StrCat("zookeeper://", addresses, "/", test),
                                         .clock = &loop_.clock(),
                                         .random = [this] { return random_(); },
                                         .max_lease = max_lease},
                                        loop_.uv());
    auto client = std::make_unique<ServiceClient>(&loop_, *std::move(service));
    EXPECT_TRUE(client->StartAndWait());
    return client;
  }

  bool WaitUntilUp() {
    return loop_.RunUntil([&] { return client_->up; });
  }

  TestLoop loop_;
  std::mt19937_64 random_{std::random_device()()};
  static std::unique_ptr<ZooKeeperServers> servers_;
  std::unique_ptr<ServiceClient> client_;
};
std::unique_ptr<ZooKeeperServers> ZooKeeperFaults::servers_;

// By itself, a server answers from what it has heard of so far.
TEST_F(ZooKeeperFaults, WhatWasAnsweredIsSeenThroughEachServer) {
  std::vector<std::unique_ptr<ServiceClient>> clients;
  for (size_t i = 0; i < servers_->size(); ++i) clients.push_back(Connect(servers_->address(i)));
  // A request can time out: the machine is busy, or the server stalls it (ZOOKEEPER-4537).
  const auto version_for = [&](ServiceClient& client) {
    Reply read = client.Read("k");
    for (int tries = 1; tries < 5 && read.kind == Kind::kFailed; ++tries) {
      EXPECT_TRUE(loop_.RunUntil([&] { return client.up; }));
      read = client.Read("k");
    }
    return read.now.version;
  };
  Version last;
  int timeouts = 0;
  for (size_t i = 0; i < 300; ++i) {
    ASSERT_TRUE(loop_.RunUntil([&] { return clients[i % 3]->up; }));
    const Reply written = clients[i % 3]->Commit("k", last, absl::StrCat(i));
    if (written.kind == Kind::kFailed && ++timeouts < 5) {
      last = version_for(*clients[i % 3]);
      continue;
    }
    ASSERT_EQ(written.kind, Kind::kDone) << i << written.failure.message;
    last = written.now.version;
    ASSERT_EQ(version_for(*clients[(i + 1) % 3]), last) << i;
    ASSERT_EQ(version_for(*clients[(i + 2) % 3]), last) << i;
  }
}

TEST_F(ZooKeeperFaults, NothingIsLostOrDoneTwiceWhenTheLeaderDies) {
  std::vector<std::unique_ptr<Counter>> counters;
  for (int i = 0; i < 32; ++i) {
    counters.push_back(std::make_unique<Counter>(client_.get(), absl::StrCat("k", i)));
  }
  const auto all_count = [&](int64_t more) {
    std::vector<int64_t> from;
    for (const auto& counter : counters) from.push_back(counter->count());
    const auto done = [&] {
      bool all = true;
      for (size_t i = 0; i < counters.size(); ++i) {
        if (client_->up) counters[i]->Go();
        all = all && counters[i]->count() >= from[i] + more;
      }
      return all;
    };
    return loop_.RunUntil(done);
  };
  ASSERT_TRUE(all_count(10));
  for (int round = 0; round < 2; ++round) {
    const size_t leader = servers_->Leader();
    ASSERT_LT(leader, servers_->size());
    servers_->Kill(leader);
    EXPECT_TRUE(all_count(10)) << "round " << round << ": " << client_->why_down;
    EXPECT_TRUE(servers_->Launch(leader));
    EXPECT_TRUE(servers_->WaitUntilServing());
  }
  for (const auto& counter : counters) counter->Stop();
  EXPECT_TRUE(loop_.RunUntil([&] {
    return std::all_of(counters.begin(), counters.end(), [](const auto& c) { return c->idle(); });
  }));
  for (const auto& counter : counters) EXPECT_EQ(counter->fault(), "");
}

TEST_F(ZooKeeperFaults, WithoutAMajorityRequestsAreAnsweredUntilItIsBack) {
  const Reply created = client_->Commit("k", {}, "one");
  ASSERT_EQ(created.kind, Kind::kDone);
  servers_->Kill(0);
  servers_->Kill(1);
  for (int i = 0; i < 3; ++i) {
    const Reply reply = client_->Commit("k", created.now.version, "two");
    ASSERT_EQ(reply.kind, Kind::kFailed);
    EXPECT_EQ(reply.failure.kind, StoreFailureKind::kUnreachable);
    EXPECT_NE(reply.failure.message, "");
  }
  EXPECT_FALSE(client_->up);
  ASSERT_TRUE(servers_->Launch(0));
  ASSERT_TRUE(WaitUntilUp());
  EXPECT_NE(client_->Read("k").now.value, "");
}

// A ping waits for seconds behind the backlog, while a new connection would be served at once.
TEST_F(ZooKeeperFaults, AConnectionThatWorksThroughABacklogIsKept) {
  constexpr int kChanges = 100;
  const int port = FreePort();
  Relay relay(port, servers_->port(0));
  const std::unique_ptr<ServiceClient> client =
      Connect(absl::StrCat("127.0.0.1:", port), kLongMaxLease);
  relay.Throttle(true);
  std::vector<Kind> results;
  for (int i = 0; i < kChanges; ++i) {
    client->service().Commit({.name = {"default", absl::StrCat("job:", i)},
                              .expected = {},
                              .value = "x",
                              .keep = absl::Minutes(10)},
                             [&](const Reply& reply) { results.push_back(reply.kind); });
  }
  loop_.RunFor(absl::Seconds(5));
  relay.Throttle(false);
  ASSERT_TRUE(loop_.RunUntil([&] { return results.size() == kChanges; }));
  EXPECT_EQ(std::ranges::count(results, Kind::kDone), kChanges);
  EXPECT_EQ(client->why_down, "");
}

// What was sent to a server that is stopped lies in its socket, and is read when it goes on.
TEST_F(ZooKeeperFaults, ASilentServerIsLeftAndWhatItHadIsNeverCarriedOut) {
  constexpr int kChanges = 50;
  int total_failed = 0;
  for (size_t server = 0; server < servers_->size(); ++server) {
    const auto key = [&](int i) { return absl::StrCat("of ", server, " ", i); };
    servers_->Stop(server);
    int failed = 0;
    int answered = 0;
    for (int i = 0; i < kChanges; ++i) {
      client_->service().Commit(
          {.name = {"default", key(i)}, .expected = {}, .value = "x", .keep = absl::Minutes(10)},
          [&](const Reply& reply) {
            ++answered;
            failed += reply.kind == Kind::kFailed ? 1 : 0;
          });
    }
    ASSERT_TRUE(loop_.RunUntil([&] { return answered == kChanges; }));
    ASSERT_TRUE(WaitUntilUp());
    std::map<std::string, Version> seen;
    for (int i = 0; i < kChanges; ++i) {
      const Reply reply = client_->Read(key(i));
      ASSERT_EQ(reply.kind, Kind::kDone) << reply.failure.message;
      seen[key(i)] = reply.now.version;
    }
    servers_->Continue(server);
    ASSERT_TRUE(servers_->WaitUntilServing());
    ASSERT_TRUE(WaitUntilUp());
    for (const auto& [name, version] : seen) {
      EXPECT_EQ(client_->Read(name).now.version, version) << failed << " had failed";
    }
    total_failed += failed;
  }
  EXPECT_GT(total_failed, 0) << "it was connected to none of them";
}

}  // namespace
}  // namespace holdfast::testing
