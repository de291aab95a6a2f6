// SPDX-License-Identifier: Apache-2.0
//
// What applications test with: TestServer and the interfaces for mocks. Needs HOLDFAST_BIN.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <latch>
#include <map>
#include <thread>

#include "holdfast/test_server.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;
using testing::_;
using testing::ElementsAre;
using testing::Field;
using testing::HasSubstr;
using testing::Return;

fs::path SocketOf(const std::string& address) { return address.substr(sizeof "unix://" - 1); }

// Returns -1 if nothing listens.
int ConnectTo(const std::string& address) {
  sockaddr_un name = {.sun_family = AF_UNIX, .sun_path = {}};
  SocketOf(address).string().copy(name.sun_path, sizeof name.sun_path - 1);
  const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
  if (connect(fd, reinterpret_cast<sockaddr*>(&name), sizeof name) == 0) return fd;
  close(fd);
  return -1;
}

class TestServerTest : public testing::Test {
 protected:
  void SetUp() override {
    const char* const bin = std::getenv("HOLDFAST_BIN");
    ASSERT_NE(bin, nullptr) << "set HOLDFAST_BIN";
    binary_ = fs::path(bin) / "holdfastd";
    Set("HOLDFAST_TEST_ADDRESS", "");
    Set("HOLDFAST_TEST_BINARY", binary_);
    std::string folder = testing::TempDir() + "holdfast-XXXXXX";
    ASSERT_NE(mkdtemp(folder.data()), nullptr);
    scratch_ = folder;
  }

  void TearDown() override {
    for (const auto& [name, value] : saved_) {
      value ? setenv(name.c_str(), value->c_str(), 1) : unsetenv(name.c_str());
    }
    if (!scratch_.empty()) fs::remove_all(scratch_);
  }

  void Set(const std::string& name, const std::string& value) {
    const char* const old = std::getenv(name.c_str());
    saved_.emplace(name, old ? std::optional<std::string>(old) : std::nullopt);
    setenv(name.c_str(), value.c_str(), 1);
  }

  static std::string FailureOf(TestServerOptions options = {}) {
    return TestServer::Start(std::move(options)).status().ToString();
  }

  fs::path binary_;
  fs::path scratch_;
  std::map<std::string, std::optional<std::string>> saved_;
};

TEST_F(TestServerTest, ParallelServersShareNothing) {
  std::latch all_hold(8);
  std::vector<std::jthread> tests(8);
  for (std::jthread& test : tests) {
    test = std::jthread([&] {
      TestServer server = TestServer::Start().value();
      const auto lock = server.Hold("k");
      EXPECT_EQ(lock.status(), absl::OkStatus());
      all_hold.arrive_and_wait();
    });
  }
}

TEST_F(TestServerTest, HoldMakesAKeyBusyUntilItIsReleased) {
  TestServer server = TestServer::Start().value();
  LockClient client = server.NewClient().value();
  Lock held = server.Hold("k").value();
  EXPECT_PRED1(IsBusy, server.Hold("k").status());
  EXPECT_PRED1(IsBusy, client.TryAcquire("k", {.shared = true}).status());
  EXPECT_TRUE(held.Release().ok());
  EXPECT_TRUE(client.TryAcquire("k").ok());
}

TEST_F(TestServerTest, EveryHolderKnowsWhenLoseReturns) {
  TestServer server = TestServer::Start().value();
  LockClient clients[] = {server.NewClient().value(), server.NewClient().value()};
  const Lock other = clients[0].Acquire("other").value();
  for (int round = 0; round < 20; ++round) {
    std::vector<Lock> readers(20);
    for (size_t i = 0; i < readers.size(); ++i) {
      readers[i] = clients[i % 2].TryAcquire("k", {.shared = true, .reentrant = false}).value();
    }
    ASSERT_EQ(server.Lose("k"), absl::OkStatus());
    for (const Lock& reader : readers) {
      ASSERT_TRUE(reader.stop_token().stop_requested());
      ASSERT_EQ(LostReason(reader.Check()), "FORCED");
    }
  }
  EXPECT_TRUE(other.Check().ok());
  EXPECT_PRED1(absl::IsNotFound, server.Lose("k"));
  EXPECT_PRED1(absl::IsInvalidArgument, server.Lose(""));
}

TEST_F(TestServerTest, WorkCanLoseItsOwnLock) {
  TestServer server = TestServer::Start().value();
  EXPECT_PRED1(IsLost, server.NewClient()->WithLock("k", [&](Lock&) {
    EXPECT_TRUE(server.Lose("k").ok());
    EXPECT_TRUE(server.Hold("k").ok());
    return absl::OkStatus();
  }));
}

TEST_F(TestServerTest, TheUsersEnvironmentIsIgnored) {
  for (const std::string name :
       {"ADDRESS", "NAMESPACE", "AUTH_TOKEN_FILE", "TLS_CA", "STORE", "CONFIG", "MAX_LEASE"}) {
    Set("HOLDFAST_" + name, scratch_ / "missing");
  }
  EXPECT_EQ(TestServer::Start().value().NewClient().value().Acquire("k").status(),
            absl::OkStatus());
}

TEST_F(TestServerTest, StopRemovesAPrivateFolderWhateverTmpdirIs) {
  const fs::path deep = scratch_ / std::string(120, 'x');
  fs::create_directory(deep);
  Set("TMPDIR", deep);
  TestServer server = TestServer::Start().value();
  LockClient client = server.NewClient().value();
  const Lock lock = client.Acquire("k").value();
  const fs::path folder = SocketOf(server.address()).parent_path();
  EXPECT_EQ(fs::status(folder).permissions() & fs::perms::all, fs::perms::owner_all);
  server.Stop();
  server.Stop();
  EXPECT_PRED1(IsLost, lock.Check());
  EXPECT_FALSE(fs::exists(folder));
  EXPECT_PRED1(absl::IsCancelled, client.Acquire("k").status());
  EXPECT_PRED1(absl::IsCancelled, server.NewClient().status());
}

TEST_F(TestServerTest, ServersOnARunningDaemonHaveTheirOwnNamespaces) {
  TestServer running = TestServer::Start().value();
  Lock kept = running.Hold("k").value();
  Set("HOLDFAST_TEST_ADDRESS", running.address());
  TestServer first = TestServer::Start().value();
  TestServer second = TestServer::Start({.address = running.address()}).value();
  EXPECT_EQ(first.address(), running.address());
  const Lock lost = first.Hold("k").value();
  const Lock other = second.Hold("k").value();
  EXPECT_TRUE(first.Lose("k").ok());
  first.Stop();
  EXPECT_EQ(LostReason(lost.Check()), "FORCED");
  EXPECT_TRUE(other.Check().ok());
  EXPECT_TRUE(kept.Release().ok());
}

TEST_F(TestServerTest, LookupOrder) {
  Set("PATH", binary_.parent_path());
  Set("HOLDFAST_TEST_BINARY", scratch_ / "missing");
  EXPECT_THAT(FailureOf(), HasSubstr("missing"));
  Set("HOLDFAST_TEST_BINARY", "");
  EXPECT_EQ(FailureOf(), "OK");
  Set("PATH", scratch_);
  EXPECT_THAT(FailureOf(), HasSubstr("HOLDFAST_TEST_BINARY"));
  Set("HOLDFAST_TEST_ADDRESS", "unix://" + (scratch_ / "socket").string());
  EXPECT_TRUE(TestServer::Start({.binary = binary_}).value().Hold("k").ok());
}

TEST_F(TestServerTest, AFailedStartReportsTheDaemonsError) {
  EXPECT_THAT(FailureOf({.flags = {"--no-such-flag"}}), HasSubstr("no-such-flag"));
}

TEST_F(TestServerTest, AForkedChildLeavesTheDaemonAlone) {
  std::optional<TestServer> server = TestServer::Start().value();
  const pid_t child = fork();
  if (child == 0) {
    server.reset();
    _exit(0);
  }
  int status = -1;
  waitpid(child, &status, 0);
  EXPECT_EQ(status, 0);
  EXPECT_TRUE(server->Hold("k").ok());
}

TEST_F(TestServerTest, TheDaemonEndsWithAKilledTest) {
  // The test runs itself again, because gRPC does not work in a forked child.
  if (std::getenv("SERVE_UNTIL_KILLED") != nullptr) {
    fs::remove(scratch_);  // TearDown will not run
    const TestServer server = TestServer::Start().value();
    std::cerr << server.address() + "\n";
    alarm(60);
    pause();
    return;
  }
  Set("SERVE_UNTIL_KILLED", "1");
  int report[2];
  ASSERT_EQ(pipe(report), 0);
  const pid_t test = fork();
  if (test == 0) {
    dup2(report[1], STDERR_FILENO);
    execl("/proc/self/exe", "test", "--gtest_filter=*AKilledTest", "--gtest_brief=1", nullptr);
    _exit(1);
  }
  close(report[1]);
  std::string address;
  for (char c = 0; read(report[0], &c, 1) == 1 && c != '\n';) address += c;
  close(report[0]);
  ASSERT_THAT(address, testing::StartsWith("unix:///"));
  int connection = ConnectTo(address);
  EXPECT_GE(connection, 0);

  kill(test, SIGKILL);
  waitpid(test, nullptr, 0);
  // A live daemon ends a silent connection too, so only a refused one proves that it has exited.
  for (int round = 0; round < 3 && connection >= 0; ++round) {
    pollfd ended = {.fd = connection, .events = POLLRDHUP, .revents = 0};
    poll(&ended, 1, 10'000);
    close(connection);
    connection = ConnectTo(address);
  }
  EXPECT_LT(connection, 0) << "the daemon is still running";
  std::error_code ignored;
  fs::remove_all(SocketOf(address).parent_path(), ignored);
}

class MockClient : public LockClientInterface {
 public:
  MOCK_METHOD(absl::StatusOr<Lock>, Acquire, (const std::vector<std::string>&, LockOptions),
              (override));
};

class MockLock : public LockInterface {
 public:
  MOCK_METHOD(int64_t, token, (), (const, override));
  MOCK_METHOD(absl::Status, Release, (), (override));
};

TEST(Mocks, WorkRunsUnderAMockLockAndReportsItsLoss) {
  const auto lock = std::make_shared<MockLock>();
  EXPECT_CALL(*lock, token).WillOnce(Return(7));
  EXPECT_CALL(*lock, Release).WillRepeatedly(Return(MakeLostError("k", "MAX_HOLD")));
  const auto mock = std::make_shared<MockClient>();
  EXPECT_CALL(*mock, Acquire(ElementsAre("k"), _)).WillOnce([&] { return Lock(lock); });
  const absl::Status status = LockClient(mock).WithLock("k", [](Lock& held) {
    EXPECT_THAT(held.tokens(), ElementsAre(7));
    return held.Check();
  });
  EXPECT_EQ(LostReason(status), "MAX_HOLD");
}

TEST(Mocks, SemaphoresAndElectionsCallTheMock) {
  const auto mock = std::make_shared<MockClient>();
  const auto busy = [] { return MakeBusyError("k"); };
  EXPECT_CALL(*mock, Acquire(_, Field(&LockOptions::permits, 3U))).WillOnce(busy);
  EXPECT_CALL(*mock, Acquire(_, Field(&LockOptions::note, "me"))).WillOnce(busy);
  LockClient client(mock);
  EXPECT_PRED1(IsBusy, client.Semaphore("k", 3).TryAcquire().status());
  EXPECT_PRED1(IsBusy, client.Campaign("k", "me").status());
}

}  // namespace
}  // namespace holdfast
