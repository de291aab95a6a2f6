// SPDX-License-Identifier: Apache-2.0
//
// What the service over etcd does when members fail, three of which make an etcd here.
#include <gmock/gmock.h>

#include <map>
#include <random>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/store/etcd/etcd_service.h"
#include "tests/services/counter.h"
#include "tests/services/service_test.h"
#include "tests/support/etcd_cluster.h"
#include "tests/support/etcd_queue.h"

namespace holdfast::testing {
namespace {

using versioned::Reply;
using versioned::Version;
using Kind = versioned::Reply::Kind;

class EtcdFaults : public ::testing::Test {
 protected:
  void SetUp() override {
    cluster_ = EtcdCluster::Start(3);
    ASSERT_NE(cluster_, nullptr) << "etcd did not start";
  }
  void TearDown() override {
    client_.reset();
    other_.reset();
  }

  std::unique_ptr<ServiceClient> Connect(const std::string& url) {
    auto service = MakeEtcdService({.url = url,
                                    .clock = &loop_.clock(),
                                    .random = [this] { return random_(); },
                                    .queue = &queue_},
                                   loop_.uv());
    auto client = std::make_unique<ServiceClient>(&loop_, *std::move(service));
    EXPECT_TRUE(client->StartAndWait());
    return client;
  }

  // The member that the client is connected to first, and the others.
  std::string UrlFrom(size_t first) const {
    // The service begins anywhere; a URL of one member alone says where.
    return cluster_->url_of(first, "test");
  }

  TestLoop loop_;
  EtcdQueue queue_{&loop_};
  std::mt19937_64 random_{1};
  std::unique_ptr<EtcdCluster> cluster_;
  std::unique_ptr<ServiceClient> client_;
  std::unique_ptr<ServiceClient> other_;
};

TEST_F(EtcdFaults, NothingIsLostOrDoneTwiceWhenTheLeaderDies) {
  client_ = Connect(cluster_->url("test"));
  std::vector<std::unique_ptr<Counter>> counters;
  for (int i = 0; i < 32; ++i) {
    counters.push_back(std::make_unique<Counter>(client_.get(), absl::StrCat("k", i)));
  }
  const auto all_reach = [&](int64_t more) {
    std::vector<int64_t> from;
    for (const auto& counter : counters) from.push_back(counter->count());
    return loop_.RunUntil([&] {
      bool reached = true;
      for (size_t i = 0; i < counters.size(); ++i) {
        if (client_->up) counters[i]->Go();
        reached = reached && counters[i]->count() >= from[i] + more;
      }
      return reached;
    });
  };
  ASSERT_TRUE(all_reach(10));
  for (int round = 0; round < 2; ++round) {
    const size_t leader = cluster_->Leader();
    ASSERT_LT(leader, cluster_->size());
    cluster_->Kill(leader);
    EXPECT_TRUE(all_reach(10)) << "round " << round;
    EXPECT_TRUE(cluster_->Launch(leader));
  }
  for (const auto& counter : counters) counter->Stop();
  EXPECT_TRUE(loop_.RunUntil([&] {
    return std::all_of(counters.begin(), counters.end(), [](const auto& c) { return c->idle(); });
  }));
  for (const auto& counter : counters) EXPECT_EQ(counter->fault(), "");
}

TEST_F(EtcdFaults, WithoutAMajorityRequestsAreAnsweredUntilItIsBack) {
  client_ = Connect(cluster_->url("test"));
  const Reply created = client_->Commit("k", {}, "one");
  ASSERT_EQ(created.kind, Kind::kDone);
  cluster_->Kill(0);
  cluster_->Kill(1);
  for (int i = 0; i < 3; ++i) {
    const Reply reply = client_->Commit("k", created.now.version, "two");
    ASSERT_EQ(reply.kind, Kind::kFailed);
    EXPECT_EQ(reply.failure.kind, StoreFailureKind::kUnreachable);
    EXPECT_NE(reply.failure.message, "");
  }
  EXPECT_FALSE(client_->up);
  ASSERT_TRUE(cluster_->Launch(0));
  ASSERT_TRUE(loop_.RunUntil([&] { return client_->up; }));
  EXPECT_NE(client_->Read("k").now.value, "");
}

TEST_F(EtcdFaults, ASilentMemberIsLeftAndWhatItHadIsNeverCarriedOut) {
  const std::string all = cluster_->url("test");
  client_ = Connect(all);
  other_ = Connect(all);
  ASSERT_EQ(client_->Watch("k0").kind, Kind::kDone);
  // Whichever member it is connected to: each is silent for once, but for the others' sake not the
  // leader of the moment.
  for (size_t member = 0; member < cluster_->size(); ++member) {
    cluster_->Stop(member);
    int failed = 0;
    int answered = 0;
    constexpr int kChanges = 50;
    const std::string key = absl::StrCat("of ", member, " ");
    for (int i = 0; i < kChanges; ++i) {
      client_->service().Commit({.name = {"default", absl::StrCat(key, i)},
                                 .expected = {},
                                 .value = "x",
                                 .keep = absl::Minutes(10)},
                                [&](const Reply& reply) {
                                  ++answered;
                                  failed += reply.kind == Kind::kFailed ? 1 : 0;
                                });
    }
    ASSERT_TRUE(loop_.RunUntil([&] { return answered == kChanges; }));
    ASSERT_TRUE(loop_.RunUntil([&] { return client_->up; }));
    std::map<std::string, Version> seen;
    for (int i = 0; i < kChanges; ++i) {
      const std::string name = absl::StrCat(key, i);
      // A read fails while the other members elect a leader.
      Reply reply = client_->Read(name);
      for (int retry = 0; retry < 5 && reply.kind == Kind::kFailed; ++retry) {
        ASSERT_TRUE(loop_.RunUntil([&] { return client_->up; }));
        reply = client_->Read(name);
      }
      ASSERT_EQ(reply.kind, Kind::kDone) << reply.failure.message;
      seen[name] = reply.now.version;
    }
    cluster_->Continue(member);
    ASSERT_TRUE(loop_.RunUntil([&] { return cluster_->IsWhole(); }));
    ASSERT_TRUE(loop_.RunUntil([&] { return client_->up; }));
    for (const auto& [name, version] : seen) {
      const Reply reply = client_->Read(name);
      ASSERT_EQ(reply.kind, Kind::kDone) << reply.failure.message;
      EXPECT_EQ(reply.now.version, version) << failed << " had failed";
    }
  }
}

}  // namespace
}  // namespace holdfast::testing
