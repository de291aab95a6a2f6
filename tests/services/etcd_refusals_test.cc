// SPDX-License-Identifier: Apache-2.0
//
// What the service over etcd makes of a server that refuses.
#include <gmock/gmock.h>

#include <cstdlib>
#include <filesystem>
#include <random>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "src/store/etcd/etcd_service.h"
#include "tests/services/service_test.h"
#include "tests/support/etcd_cluster.h"
#include "tests/support/etcd_queue.h"
#include "tests/support/redis_server.h"
#include "tests/support/relay.h"

namespace holdfast::testing {
namespace {

using versioned::Reply;
using versioned::Version;
using Kind = versioned::Reply::Kind;
using ::testing::HasSubstr;
using ::testing::Not;

class EtcdRefusals : public ::testing::Test {
 protected:
  bool StartServer(std::vector<std::string> options = {}) {
    server_ = EtcdCluster::Start(1, std::move(options));
    return server_ != nullptr;
  }

  // With users, of whom "daemon" may touch what is below locks/.
  void AskForPasswords() {
    for (const std::vector<std::string>& step : std::vector<std::vector<std::string>>{
             {"user", "add", "root:rootpw"},
             {"user", "grant-role", "root", "root"},
             {"role", "add", "locks"},
             {"role", "grant-permission", "locks", "--prefix=true", "readwrite", "locks/"},
             {"user", "add", "daemon:pw"},
             {"user", "grant-role", "daemon", "locks"},
             {"auth", "enable"}}) {
      EXPECT_THAT(server_->Control(0, step), Not(HasSubstr("Error"))) << step[0] << " " << step[1];
    }
  }

  std::string UrlAs(const std::string& login, const std::string& prefix) {
    std::string url = server_->url(prefix);
    return url.insert(url.find("//") + 2, login);
  }

  std::unique_ptr<ServiceClient> Make(const std::string& url) {
    auto service = MakeEtcdService({.url = url,
                                    .clock = &loop_.clock(),
                                    .random = [this] { return random_(); },
                                    .queue = &queue_},
                                   loop_.uv());
    return std::make_unique<ServiceClient>(&loop_, *std::move(service));
  }

  // Why a service cannot be used.
  std::string Refusal(const std::string& url) {
    const auto client = Make(url);
    EXPECT_TRUE(client->service().Start(client.get()).ok());
    EXPECT_TRUE(loop_.RunUntil([&] { return !client->why_down.empty() || client->up; }));
    EXPECT_FALSE(client->up);
    return client->why_down;
  }

  TestLoop loop_;
  EtcdQueue queue_{&loop_};
  std::mt19937_64 random_{1};
  std::unique_ptr<EtcdCluster> server_;
};

TEST_F(EtcdRefusals, WithoutRoomNewLocksAreRefusedAndOldOnesCanBeGivenBack) {
  ASSERT_TRUE(StartServer({"--quota-backend-bytes=3000000"})) << "etcd did not start";
  const auto client = Make(server_->url("test"));
  ASSERT_TRUE(client->StartAndWait());
  const Version first = client->Commit("first", {}, "x").now.version;
  const std::string large(100'000, 'x');
  bool full = false;
  for (int i = 0; i < 500 && !full; ++i) {
    full = absl::StrContains(server_->Control(0, {"put", absl::StrCat("k", i), large}), "exceeded");
  }
  ASSERT_TRUE(full);
  const Reply reply = client->Ask([&](versioned::OnReply on_reply) {
    client->service().Commit(
        {.name = {"default", "k"}, .expected = {}, .value = "x", .keep = absl::Hours(1)},
        std::move(on_reply));
  });
  ASSERT_EQ(reply.kind, Kind::kFailed);
  EXPECT_EQ(reply.failure.kind, StoreFailureKind::kOutOfMemory);
  EXPECT_FALSE(reply.failure.maybe_applied);
  EXPECT_THAT(reply.failure.message, HasSubstr("database space exceeded"));
  EXPECT_TRUE(client->up);
  EXPECT_EQ(client->Read("first").now.version, first);
  EXPECT_EQ(client->Commit("first", first, "").kind, Kind::kDone);
}

TEST_F(EtcdRefusals, SayWhatIsWrongWithALogin) {
  ASSERT_TRUE(StartServer()) << "etcd did not start";
  AskForPasswords();
  EXPECT_THAT(Refusal(server_->url("locks")), HasSubstr("add a user and password to"));
  EXPECT_THAT(Refusal(UrlAs("daemon:wrong@", "locks")), HasSubstr("rejected the password"));
  EXPECT_THAT(Refusal(UrlAs("daemon:pw@", "elsewhere")), HasSubstr("readwrite on the prefix"));
  const auto client = Make(UrlAs("daemon:pw@", "locks"));
  ASSERT_TRUE(client->StartAndWait());
  EXPECT_EQ(client->Commit("k", {}, "one").kind, Kind::kDone);
  EXPECT_EQ(client->Watch("k").kind, Kind::kDone);
}

TEST_F(EtcdRefusals, APasswordThatNobodyAsksForDoesNoHarm) {
  ASSERT_TRUE(StartServer()) << "etcd did not start";
  const auto client = Make(UrlAs("daemon:pw@", "locks"));
  ASSERT_TRUE(client->StartAndWait());
  EXPECT_EQ(client->Commit("k", {}, "one").kind, Kind::kDone);
}

TEST_F(EtcdRefusals, AnExpiredTokenIsRenewedUnnoticed) {
  std::string folder = absl::StrCat(::testing::TempDir(), "/holdfast-XXXXXX");
  ASSERT_NE(mkdtemp(folder.data()), nullptr);
  const std::string make_keys =
      absl::StrCat("cd ", folder, " && openssl genrsa -out key.pem 2048 2>/dev/null",
                   " && openssl rsa -in key.pem -pubout -out pub.pem 2>/dev/null");
  ASSERT_EQ(std::system(make_keys.c_str()), 0);
  const bool started =
      StartServer({absl::StrCat("--auth-token=jwt,pub-key=", folder, "/pub.pem,priv-key=", folder,
                                "/key.pem,sign-method=RS256,ttl=1s")});
  std::filesystem::remove_all(folder);
  ASSERT_TRUE(started) << "etcd did not start";
  AskForPasswords();
  const auto client = Make(UrlAs("daemon:pw@", "locks"));
  ASSERT_TRUE(client->StartAndWait());
  ASSERT_EQ(client->Watch("watched").kind, Kind::kDone);
  Version last;
  for (int i = 0; i < 3; ++i) {
    loop_.RunFor(absl::Milliseconds(1'200));
    const Reply reply = client->Commit("watched", last, absl::StrCat(i));
    ASSERT_EQ(reply.kind, Kind::kDone) << reply.failure.message;
    last = reply.now.version;
    loop_.RunFor(absl::Milliseconds(1'200));
    ASSERT_EQ(client->Watch(absl::StrCat("k", i)).kind, Kind::kDone);
  }
  EXPECT_TRUE(loop_.RunUntil([&] { return client->changes.size() == 3; }));
  EXPECT_EQ(client->why_down, "");
}

TEST_F(EtcdRefusals, WhereALeaseIsGoneTheNextChangeTakesAnother) {
  ASSERT_TRUE(StartServer()) << "etcd did not start";
  const auto client = Make(server_->url("test"));
  ASSERT_TRUE(client->StartAndWait());
  ASSERT_EQ(client->Commit("k", {}, "one").kind, Kind::kDone);
  const std::string fields = server_->Control(0, {"get", "test/default/k", "--write-out=fields"});
  const size_t at = fields.find("\"Lease\" : ");
  ASSERT_NE(at, std::string::npos) << fields;
  const int64_t lease = std::strtoll(fields.c_str() + at + 10, nullptr, 10);
  ASSERT_NE(lease, 0) << "the record would stay for ever";
  EXPECT_THAT(server_->Control(0, {"lease", "revoke", absl::StrCat(absl::Hex(lease))}),
              HasSubstr("revoked"));
  EXPECT_FALSE(client->Read("k").now.version.exists());
  EXPECT_EQ(client->Commit("k", {}, "two").kind, Kind::kDone);
  EXPECT_EQ(client->why_down, "");
}

TEST_F(EtcdRefusals, WhereItsFenceIsGoneTheServiceConnectsAnew) {
  ASSERT_TRUE(StartServer()) << "etcd did not start";
  const auto client = Make(server_->url("test"));
  ASSERT_TRUE(client->StartAndWait());
  EXPECT_THAT(server_->Control(0, {"del", "--prefix", "test/!fence/"}), HasSubstr("1"));
  const Reply reply = client->Commit("k", {}, "one");
  EXPECT_EQ(reply.kind, Kind::kFailed);
  EXPECT_FALSE(reply.failure.maybe_applied);
  ASSERT_TRUE(loop_.RunUntil([&] { return client->up; }));
  EXPECT_EQ(client->Commit("k", {}, "two").kind, Kind::kDone);
}

// What a connection had taken when it was given up arrives when the next one is in use.
TEST_F(EtcdRefusals, WhatArrivesAfterTheServiceIsUpAgainIsNotCarriedOut) {
  ASSERT_TRUE(StartServer()) << "etcd did not start";
  const int port = FreePort();
  Relay proxy(port, server_->port(0));
  const auto client = Make(absl::StrCat("etcd://127.0.0.1:", port, "/late"));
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
  ASSERT_TRUE(loop_.RunUntil([&] { return proxy.held() > 0; }));
  const size_t changes = proxy.held();  // what comes behind them calls them off
  ASSERT_TRUE(loop_.RunUntil([&] { return failed == 2 && client->up; }));
  EXPECT_EQ(proxy.Deliver(changes), changes);
  // The next one's answer is behind whatever came of them.
  for (int i = 0; i < 20; ++i) client->Commit("other", {}, "x");
  EXPECT_EQ(client->Read("k").now.version, first);
  EXPECT_FALSE(client->Read("new").now.version.exists());
}

}  // namespace
}  // namespace holdfast::testing
