// SPDX-License-Identifier: Apache-2.0
//
// Getting in: passwords, users, databases, TCP and TLS.
#include <gmock/gmock.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <fstream>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "tests/redis/redis_test.h"

namespace holdfast::testing {
namespace {

using ::testing::HasSubstr;
using Kind = StoreEvent::Kind;

// A bare root file system has no /etc/hosts.
bool LocalhostHasAName() {
  addrinfo* found = nullptr;
  const bool resolved = getaddrinfo("localhost", nullptr, nullptr, &found) == 0;
  if (resolved) freeaddrinfo(found);
  return resolved;
}

class LoginTest : public RedisTest {
 protected:
  std::unique_ptr<StoreClient> With(const std::string& url) {
    RedisStoreOptions options = NoGrace();
    options.url = url;
    return Begin(options);
  }
  void ExpectServes(StoreClient& client) {
    ASSERT_TRUE(client.WaitEvent(Kind::kUp).has_value()) << (log_.empty() ? "" : log_.back());
    As<Granted>(client.Ask(Acquire(Hold("k", "a"))));
    As<Subscribed>(client.Ask(SubscribeOp{{"default", "k"}}));
    As<Released>(client.Ask(Release(Hold("k", "a"))));
  }
};

TEST_F(LoginTest, AWrongPasswordIsSaidAndNotShown) {
  ASSERT_NO_FATAL_FAILURE(StartServer({"--requirepass", "p@ss:word"}));
  // The raw client logs in too, so that the server can be looked at.
  server_->Run({"AUTH", "p@ss:word"});
  const std::string path = server_->socket_path();
  auto wrong = With(absl::StrCat("redis+unix://:s3cret@", path));
  const auto down = wrong->WaitEvent(Kind::kDown);
  ASSERT_TRUE(down.has_value());
  EXPECT_THAT(down->detail, HasSubstr("rejected the password"));
  EXPECT_THAT(down->detail, ::testing::Not(HasSubstr("s3cret")));
  auto none = With(absl::StrCat("redis+unix://", path));
  EXPECT_TRUE(none->WaitEvent(Kind::kDown).has_value());
  auto right = With(absl::StrCat("redis+unix://:p%40ss%3Aword@", path));
  ExpectServes(*right);
}

TEST_F(LoginTest, WhatIsWrongIsSaidByItsClassToWhoeverAsks) {
  ASSERT_NO_FATAL_FAILURE(StartServer());
  const std::string path = server_->socket_path();
  const auto user = [&](const std::string& name, const std::string& rules) {
    std::vector<std::string> command = {"ACL",     "SETUSER",   name,   "on",
                                        ">s3cret", "resetkeys", "~t:*", "+@all"};
    for (absl::string_view rule : absl::StrSplit(rules, ' ')) command.emplace_back(rule);
    server_->Run(command);
    return absl::StrCat("redis+unix://", name, ":s3cret@", path);
  };
  const std::pair<std::string, std::string> kCases[] = {
      {absl::StrCat("redis+unix://bob:s3cret@", path), "rejected the password; check the user and"},
      {absl::StrCat("redis+unix://:s3cret@", path), "has no password"},
      {absl::StrCat("redis+unix://", path, "?db=4711"), "no database 4711"},
      {user("selectless", "-select"), "may not run SELECT"},
      {user("infoless", "-info"), "may not run INFO"},
      {user("scriptless", "-script"), "may not run SCRIPT LOAD"},
      {user("evalless", "-eval"), "may not run EVAL"},
      {user("keyless", "resetkeys ~other:*"), "may not access the daemon's keys"},
      {"redis+unix:///no/such/socket", "no socket"},
      {absl::StrCat("redis://127.0.0.1:", FreePort()), "connection refused"},
  };
  for (const auto& [url, said] : kCases) {
    SCOPED_TRACE(said);
    auto client = With(url);
    const auto down = client->WaitEvent(Kind::kDown);
    ASSERT_TRUE(down.has_value());
    EXPECT_THAT(down->detail, HasSubstr(said));
    const StoreFailure failure = As<StoreFailure>(client->Ask(Acquire(Hold("k", "a"))));
    EXPECT_EQ(failure.kind, StoreFailureKind::kUnreachable);
    EXPECT_THAT(failure.message, HasSubstr(said));
    EXPECT_THAT(failure.message, ::testing::Not(HasSubstr("s3cret")));
  }
  for (const std::string& line : log_) EXPECT_THAT(line, ::testing::Not(HasSubstr("s3cret")));
  server_->Run({"REPLICAOF", "127.0.0.1", absl::StrCat(FreePort())});
  auto replica = With(absl::StrCat("redis+unix://", path));
  const auto down = replica->WaitEvent(Kind::kDown);
  ASSERT_TRUE(down.has_value());
  EXPECT_THAT(down->detail, HasSubstr("not a primary"));
}

TEST_F(LoginTest, APasswordInAFileIsReadAnewForEachConnection) {
  ASSERT_NO_FATAL_FAILURE(StartServer({"--requirepass", "one"}));
  server_->Run({"AUTH", "one"});
  const std::string file = server_->folder() + "/password";
  std::ofstream(file) << "one\n";
  auto client =
      With(absl::StrCat("redis+unix://", server_->socket_path(), "?password_file=", file));
  ExpectServes(*client);
  const auto cut = [&] {
    client->ForgetEvents();
    server_->Run({"CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"});
    return client->WaitEvent(Kind::kDown).value_or(StoreEvent()).detail;
  };
  server_->Run({"CONFIG", "SET", "requirepass", "two"});
  cut();
  const auto refused = client->WaitEvent(Kind::kDown);
  ASSERT_TRUE(refused.has_value());
  EXPECT_THAT(refused->detail, HasSubstr(absl::StrCat("check the password in ", file)));
  std::ofstream(file) << "two";
  ExpectServes(*client);
  unlink(file.c_str());
  cut();
  const auto unread = client->WaitEvent(Kind::kDown);
  ASSERT_TRUE(unread.has_value());
  EXPECT_THAT(unread->detail, HasSubstr(absl::StrCat("cannot read ", file)));
}

TEST_F(LoginTest, AUserAndADatabaseAreUsed) {
  ASSERT_NO_FATAL_FAILURE(StartServer());
  server_->Run({"ACL", "SETUSER", "alice", "on", ">secret", "~*", "&*", "+@all"});
  auto client = With(absl::StrCat("redis+unix://alice:secret@", server_->socket_path(), "?db=3"));
  ExpectServes(*client);
  EXPECT_EQ(server_->Get({"DBSIZE"}), "0");
  server_->Run({"SELECT", "3"});
  EXPECT_EQ(server_->Get({"EXISTS", "t:#state"}), "1");
}

TEST_F(LoginTest, HostNamesAndAddressesAreReached) {
  const int port = FreePort();
  ASSERT_NO_FATAL_FAILURE(StartServer({"--port", absl::StrCat(port), "--bind", "127.0.0.1"}));
  auto by_address = With(absl::StrCat("redis://127.0.0.1:", port));
  ExpectServes(*by_address);
  if (!LocalhostHasAName()) GTEST_SKIP() << "this machine cannot resolve localhost";
  auto by_name = With(absl::StrCat("redis://localhost:", port));
  ExpectServes(*by_name);
}

TEST_F(LoginTest, ANameThatCannotBeResolvedIsDown) {
  ASSERT_NO_FATAL_FAILURE(StartServer());
  auto client = With("redis://does-not-exist.invalid");
  const auto down = client->WaitEvent(Kind::kDown);
  ASSERT_TRUE(down.has_value());
  EXPECT_THAT(down->detail, HasSubstr("cannot resolve"));
}

TEST_F(LoginTest, TlsChecksTheCertificateAndItsName) {
  if (!LocalhostHasAName()) GTEST_SKIP() << "this machine cannot resolve localhost";
  const Certificate certificate("DNS:localhost");
  ASSERT_TRUE(certificate.made());
  const std::string cert = certificate.cert();
  const int port = FreePort();
  ASSERT_NO_FATAL_FAILURE(StartServer(certificate.ServerOptions(port)));
  auto trusted = With(absl::StrCat("rediss://localhost:", port, "?cacert=", cert));
  ExpectServes(*trusted);
  // A grant too big for one TLS record.
  std::vector<uint64_t> ids;
  for (int i = 0; i < 500; ++i) {
    ids.push_back(trusted->Submit(Acquire(Hold(absl::StrCat("k", i), "a"))));
  }
  for (uint64_t id : ids) As<Granted>(trusted->Wait(id));

  auto unknown_issuer = With(absl::StrCat("rediss://localhost:", port));
  const auto untrusted = unknown_issuer->WaitEvent(Kind::kDown);
  ASSERT_TRUE(untrusted.has_value());
  EXPECT_THAT(untrusted->detail, HasSubstr("TLS failed"));
  EXPECT_FALSE(unknown_issuer->HasEvent(Kind::kUp));
  auto wrong_name = With(absl::StrCat("rediss://127.0.0.1:", port, "?cacert=", cert));
  EXPECT_TRUE(wrong_name->WaitEvent(Kind::kDown).has_value());
  loop_.RunFor(absl::Milliseconds(100));
  EXPECT_FALSE(wrong_name->HasEvent(Kind::kUp));
  RedisStoreOptions options = NoGrace();
  options.url = "rediss://localhost?cacert=/does/not/exist";
  auto store = MakeRedisStore(options, loop_.uv());
  ASSERT_TRUE(store.ok());
  EXPECT_THAT(std::string((*store)->Start(trusted.get()).message()), HasSubstr("cacert"));
}

}  // namespace
}  // namespace holdfast::testing
