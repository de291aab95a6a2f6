// SPDX-License-Identifier: Apache-2.0
//
// What the service makes of a ZooKeeper that refuses, and of what others do to its nodes.
#include <gmock/gmock.h>

#include <random>

#include "absl/strings/str_cat.h"
#include "src/store/zookeeper/session.h"
#include "src/store/zookeeper/zookeeper_service.h"
#include "tests/services/service_test.h"
#include "tests/support/fake_clocks.h"
#include "tests/support/redis_server.h"
#include "tests/support/relay.h"
#include "tests/support/zookeeper_servers.h"

namespace holdfast::testing {
namespace {

using versioned::Reply;
using versioned::Version;
using Kind = versioned::Reply::Kind;
using ::testing::HasSubstr;

class ZooKeeperRefusals : public ::testing::Test {
 protected:
  static void SetUpTestSuite() { server_ = ZooKeeperServers::Start(1); }
  static void TearDownTestSuite() { server_.reset(); }
  void SetUp() override { ASSERT_NE(server_, nullptr) << "ZooKeeper did not start"; }

  std::unique_ptr<ServiceClient> Make(const std::string& login, const std::string& path,
                                      const Clock* clock = nullptr) {
    return MakeAt(absl::StrCat("zookeeper://", login, server_->addresses(), path), clock);
  }
  std::unique_ptr<ServiceClient> MakeAt(const std::string& url, const Clock* clock = nullptr) {
    auto service = MakeZooKeeperService({.url = url,
                                         .clock = clock == nullptr ? &loop_.clock() : clock,
                                         .random = [this] { return random_(); },
                                         .max_lease = kLongMaxLease,
                                         .upkeep_interval = absl::Milliseconds(20)},
                                        loop_.uv());
    return std::make_unique<ServiceClient>(&loop_, *std::move(service));
  }

  // A session of somebody else's.
  std::shared_ptr<zookeeper::Session> NewSession() {
    struct Nobody final : zookeeper::Session::Owner {
      void OnSessionBegun() override {}
      void OnSessionEnded(const std::string& /*why*/) override {}
      void OnNodeChanged(const std::string& /*path*/) override {}
    };
    static Nobody nobody;
    return zookeeper::Session::Make(
        {.server = server_->address(0), .login = "", .timeout = kTestTimeout}, loop_.uv(), &nobody);
  }

  size_t CountBelow(const std::string& path) {
    const auto session = NewSession();
    std::optional<size_t> count;
    session->Children(path, false,
                      [&](const zookeeper::Answer& answer) { count = answer.children.size(); });
    EXPECT_TRUE(loop_.RunUntil([&] { return count.has_value(); }));
    session->End();
    return count.value_or(0);
  }

  // As an operator might.
  void RemoveBelow(const std::string& path) {
    const auto session = NewSession();
    // A node goes once it has no children, so each pass takes the lowest ones.
    int due = 0;
    const std::function<void(const std::string&)> remove = [&](const std::string& folder) {
      ++due;
      session->Children(folder, false, [&, folder](const zookeeper::Answer& answer) {
        for (const std::string& name : answer.children) remove(absl::StrCat(folder, "/", name));
        if (folder != path) session->Delete(folder, nullptr);
        --due;
      });
    };
    for (int pass = 0; pass < 5; ++pass) {
      remove(path);
      EXPECT_TRUE(loop_.RunUntil([&] { return due == 0; }));
    }
    session->End();
  }

  static std::unique_ptr<ZooKeeperServers> server_;
  TestLoop loop_;
  std::mt19937_64 random_{std::random_device()()};
};
std::unique_ptr<ZooKeeperServers> ZooKeeperRefusals::server_;

TEST_F(ZooKeeperRefusals, WhatOneUserMadeIsForHimAlone) {
  const auto owner = Make("daemon:pw@", "/one/locks");
  ASSERT_TRUE(owner->StartAndWait());
  ASSERT_EQ(owner->Commit("k", {}, "one").kind, Kind::kDone);
  for (const char* login : {"", "daemon:wrong@", "other:pw@"}) {
    const auto stranger = Make(login, "/one/locks");
    ASSERT_TRUE(stranger->service().Start(stranger.get()).ok());
    EXPECT_TRUE(loop_.RunUntil([&] { return !stranger->why_down.empty() || stranger->up; }));
    EXPECT_FALSE(stranger->up);
    EXPECT_THAT(stranger->why_down, HasSubstr("check the user and password")) << login;
  }
  const auto same = Make("daemon:pw@", "/one/locks");
  ASSERT_TRUE(same->StartAndWait());
  EXPECT_EQ(same->Read("k").now.value, "one");
}

TEST_F(ZooKeeperRefusals, AValueThatIsTooLargeIsRefusedAndTheRestGoesOn) {
  const auto client = Make("", "/large");
  ASSERT_TRUE(client->StartAndWait());
  const Reply reply = client->Commit("k", {}, std::string(2'000'000, 'x'));
  ASSERT_EQ(reply.kind, Kind::kFailed);
  EXPECT_EQ(reply.failure.kind, StoreFailureKind::kLimit);
  EXPECT_EQ(client->Commit("k", {}, std::string(500'000, 'x')).kind, Kind::kDone);
  EXPECT_EQ(client->why_down, "");
}

TEST_F(ZooKeeperRefusals, WhatNeedNotBeKeptAnyLongerIsForgotten) {
  FakeClock clock;
  const auto client = Make("", "/old", &clock);
  ASSERT_TRUE(client->StartAndWait());
  ASSERT_TRUE(client->Commit("old", {}, "x").now.version.exists());  // for a minute
  clock.now = clock.now + absl::Seconds(50);
  const Version fresh = client->Commit("fresh", {}, "x").now.version;
  EXPECT_GE(client->Read("old").now.age, absl::Seconds(50));
  EXPECT_EQ(client->Read("fresh").now.age, absl::ZeroDuration());
  clock.now = clock.now + absl::Seconds(20);
  EXPECT_TRUE(loop_.RunUntil([&] { return !client->Read("old").now.version.exists(); }));
  EXPECT_EQ(client->Read("fresh").now.version, fresh);
  EXPECT_EQ(client->Commit("old", {}, "y").kind, Kind::kDone);
}

// A change whose answer was lost may be on its way for long, with the session that it was sent in
// still alive.
TEST_F(ZooKeeperRefusals, WhatArrivesAfterTheServiceIsUpAgainIsNotCarriedOut) {
  const int port = FreePort();
  Relay proxy(port, server_->port(0));
  const auto client = MakeAt(absl::StrCat("zookeeper://127.0.0.1:", port, "/late"));
  ASSERT_TRUE(client->StartAndWait());
  const Version first = client->Commit("k", {}, "one").now.version;
  proxy.HoldBack();
  int failed = 0;
  const auto send = [&](const std::string& key, const Version& expected) {
    client->service().Commit({.name = {"default", key},
                              .expected = expected,
                              .value = "late",
                              .keep = absl::Minutes(1),
                              .news = "late"},
                             [&](const Reply& reply) { failed += reply.failure.maybe_applied; });
  };
  send("k", first);
  send("new", {});
  ASSERT_TRUE(loop_.RunUntil([&] { return failed == 2 && client->up; }));
  EXPECT_GT(proxy.Deliver(), 0U);
  // The next one's answer is behind whatever came of them.
  for (int i = 0; i < 20; ++i) client->Commit("other", {}, "x");
  EXPECT_EQ(client->Read("k").now.version, first);
  EXPECT_FALSE(client->Read("new").now.version.exists());
}

TEST_F(ZooKeeperRefusals, OldNewsAreClearedAway) {
  FakeClock clock;
  const auto client = Make("", "/news", &clock);
  ASSERT_TRUE(client->StartAndWait());
  for (int i = 0; i < 200; ++i) {
    const Reply reply = client->Ask(
        [&](versioned::OnReply on_reply) { client->service().Publish("x", std::move(on_reply)); });
    ASSERT_EQ(reply.kind, Kind::kDone);
  }
  EXPECT_EQ(CountBelow("/news/news"), 200U);
  clock.now = clock.now + absl::Minutes(1);
  EXPECT_TRUE(loop_.RunUntil([&] { return CountBelow("/news/news") == 0; }));
}

TEST_F(ZooKeeperRefusals, WhoeverRemovesFoldersDoesNoLastingHarm) {
  const auto client = Make("", "/cleared");
  ASSERT_TRUE(client->StartAndWait());
  ASSERT_EQ(client->Commit("k", {}, "one").kind, Kind::kDone);
  RemoveBelow("/cleared/records/default");
  EXPECT_FALSE(client->Read("k").now.version.exists());
  ASSERT_EQ(client->Commit("k", {}, "two").kind, Kind::kDone);
  RemoveBelow("/cleared");
  ASSERT_TRUE(loop_.RunUntil([&] { return !client->why_down.empty() && client->up; }));
  // It may have been up again before the last of it was removed, and find that out only now.
  if (client->Commit("k", {}, "three").kind == Kind::kDone) return;
  ASSERT_TRUE(loop_.RunUntil([&] { return client->up; }));
  EXPECT_EQ(client->Commit("k", {}, "three").kind, Kind::kDone);
}

TEST_F(ZooKeeperRefusals, AMissingWitnessIsALossUnlessItMayHaveExpired) {
  for (const bool expired : {false, true}) {
    FakeClock clock;
    const auto client = Make("", "/witness", &clock);
    ASSERT_TRUE(client->StartAndWait());
    RemoveBelow("/witness/records/!witnesses");
    if (expired) clock.now = clock.now + kLongMaxLease + absl::Minutes(5);
    EXPECT_EQ(client->Commit("k", {}, "one").kind, Kind::kFailed);
    ASSERT_TRUE(loop_.RunUntil([&] { return !client->why_down.empty() && client->up; }));
    EXPECT_EQ(client->losses, expired ? 0 : 1);
  }
}

TEST_F(ZooKeeperRefusals, WhereItsFenceIsGoneTheServiceConnectsAnew) {
  const auto client = Make("", "/fenced");
  ASSERT_TRUE(client->StartAndWait());
  RemoveBelow("/fenced/fences");
  const Reply reply = client->Commit("k", {}, "one");
  EXPECT_EQ(reply.kind, Kind::kFailed);
  EXPECT_FALSE(reply.failure.maybe_applied);
  ASSERT_TRUE(loop_.RunUntil([&] { return client->up; }));
  EXPECT_EQ(client->Commit("k", {}, "two").kind, Kind::kDone);
}

}  // namespace
}  // namespace holdfast::testing
