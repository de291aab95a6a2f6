// SPDX-License-Identifier: Apache-2.0
//
// How many of etcd's leases the service uses, and how long they last.
#include <gtest/gtest.h>

#include <random>
#include <set>

#include "absl/strings/str_cat.h"
#include "src/store/etcd/etcd_service.h"
#include "tests/services/service_test.h"
#include "tests/support/etcd_cluster.h"
#include "tests/support/etcd_queue.h"
#include "tests/support/fake_clocks.h"

namespace holdfast::testing {
namespace {

class EtcdLeases : public ::testing::Test {
 protected:
  void SetUp() override {
    server_ = EtcdCluster::Start();
    ASSERT_NE(server_, nullptr) << "etcd did not start";
    auto service = MakeEtcdService({.url = server_->url("test"),
                                    .clock = &clock_,
                                    .random = [this] { return random_(); },
                                    .queue = &queue_},
                                   loop_.uv());
    client_ = std::make_unique<ServiceClient>(&loop_, *std::move(service));
    ASSERT_TRUE(client_->StartAndWait());
  }

  // Writes a new record every 30 s of the service's clock for 20 minutes, and returns the number of
  // their leases. Each lease must outlast its record's `keep`.
  size_t LeasesUsedFor(absl::Duration keep) {
    std::set<int64_t> leases;
    for (int i = 0; i < 40; ++i) {
      const std::string key = absl::StrCat("k", i);
      const versioned::Reply reply = client_->Ask([&](versioned::OnReply on_reply) {
        client_->service().Commit(
            {.name = {"default", key}, .expected = {}, .value = "x", .keep = keep},
            std::move(on_reply));
      });
      EXPECT_EQ(reply.kind, versioned::Reply::Kind::kDone);
      const versioned::Snapshot record = client_->Read(key).now;
      if (leases.insert(record.timer).second) ttl_ = GrantedTtl(record.timer);
      EXPECT_GE(ttl_ - record.written_after, keep) << key;
      clock_.now = clock_.now + absl::Seconds(30);
    }
    return leases.size();
  }

  // Deletes the fence, lets `time` pass, and returns how many losses the service has reported.
  int LossesIfTheFenceIsMissingAfter(absl::Duration time) {
    server_->Control(0, {"del", "--prefix", "test/!fence/"});
    clock_.now = clock_.now + time;
    EXPECT_EQ(client_->Commit("k", {}, "x").kind, versioned::Reply::Kind::kFailed);
    EXPECT_TRUE(loop_.RunUntil([&] { return client_->up; }));
    return client_->losses;
  }

 private:
  absl::Duration GrantedTtl(int64_t lease) const {
    const std::string said =
        server_->Control(0, {"lease", "timetolive", absl::StrCat(absl::Hex(lease))});
    const size_t begin = said.find('(') + 1;  // "... granted with TTL(87s), ..."
    absl::Duration ttl;
    EXPECT_TRUE(absl::ParseDuration(said.substr(begin, said.find(')') - begin), &ttl)) << said;
    return ttl;
  }

  TestLoop loop_;
  EtcdQueue queue_{&loop_};
  FakeClock clock_;
  std::mt19937_64 random_{1};
  std::unique_ptr<EtcdCluster> server_;
  std::unique_ptr<ServiceClient> client_;
  absl::Duration ttl_;  // of the latest lease
};

TEST_F(EtcdLeases, RecordsKeptForAnHourShareAFew) { EXPECT_LE(LeasesUsedFor(absl::Hours(1)), 3); }

TEST_F(EtcdLeases, AMissingFenceIsALossUnlessItMayHaveExpired) {
  EXPECT_EQ(LossesIfTheFenceIsMissingAfter(absl::Minutes(5)), 0);
  EXPECT_EQ(LossesIfTheFenceIsMissingAfter(absl::Minutes(3)), 1);
}

// A full etcd refuses new leases, which is how a daemon notices it.
TEST_F(EtcdLeases, ShorterOnesAreReplacedEveryMinute) {
  EXPECT_GE(LeasesUsedFor(absl::Minutes(8)), 20);
}

}  // namespace
}  // namespace holdfast::testing
