// SPDX-License-Identifier: Apache-2.0
//
// Calls whose daemon stops responding. Needs HOLDFAST_BIN.
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstdlib>
#include <future>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "holdfast/test_server.h"
#include "src/base/hold_name.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// A second address of a daemon, which can hold back the responses. To a client that is a frozen
// daemon.
class Relay {
 public:
  explicit Relay(const std::string& daemon) : daemon_(daemon), address_(daemon + "2") {
    const int listener = Socket(address_, bind);
    EXPECT_EQ(listen(listener, SOMAXCONN), 0);
    thread_ = std::jthread([this, listener](const std::stop_token& stop) { Run(listener, stop); });
  }

  const std::string& address() const { return address_; }
  void Freeze() { frozen_ = true; }
  void Thaw() { frozen_ = false; }
  bool HasForwarded(const std::string& text) {
    const std::lock_guard lock(mutex_);
    return requests_.find(text) != std::string::npos;
  }

 private:
  static int Socket(const std::string& address, decltype(connect)* attach) {
    sockaddr_un name = {.sun_family = AF_UNIX, .sun_path = {}};
    address.copy(name.sun_path, sizeof name.sun_path - 1, sizeof "unix://" - 1);
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    EXPECT_EQ(attach(fd, reinterpret_cast<sockaddr*>(&name), sizeof name), 0);
    return fd;
  }

  void Run(int listener, const std::stop_token& stop) {
    std::vector<pollfd> fds = {{listener, POLLIN, 0}};  // then each client and its daemon
    while (!stop.stop_requested()) {
      poll(fds.data(), fds.size(), 20);
      for (size_t i = 1; i < fds.size(); i += 2) {
        const bool frozen = frozen_;
        fds[i + 1].events = frozen ? 0 : POLLIN;
        if (Copy(fds[i], fds[i + 1], true) && (frozen || Copy(fds[i + 1], fds[i], false))) continue;
        close(std::exchange(fds[i].fd, -1));
        close(std::exchange(fds[i + 1].fd, -1));
      }
      if (fds[0].revents == 0) continue;
      fds.push_back({accept4(listener, nullptr, nullptr, SOCK_CLOEXEC), POLLIN, 0});
      fds.push_back({Socket(daemon_, connect), POLLIN, 0});
    }
    for (const pollfd& each : fds) close(each.fd);
  }

  // Returns false if the connection has ended.
  bool Copy(const pollfd& from, const pollfd& to, bool is_request) {
    if (from.revents == 0) return true;
    std::array<char, 4096> bytes{};
    const ssize_t size = read(from.fd, bytes.data(), bytes.size());
    if (size <= 0) return false;
    const std::lock_guard lock(mutex_);
    if (is_request) requests_.append(bytes.data(), static_cast<size_t>(size));
    return send(to.fd, bytes.data(), static_cast<size_t>(size), MSG_NOSIGNAL) == size;
  }

  const std::string daemon_;
  const std::string address_;
  std::atomic<bool> frozen_ = false;
  std::mutex mutex_;
  std::string requests_;  // guarded by mutex_
  std::jthread thread_;
};

class FrozenDaemonTest : public testing::Test {
 protected:
  static TestServer StartServer() {
    const char* const bin = std::getenv("HOLDFAST_BIN");
    return TestServer::Start({.binary = std::string(bin ? bin : "build/bin") + "/holdfastd"})
        .value();
  }

  // Closes the client if the call is not done by then, so that a failing test ends.
  template <typename T>
  T Within(std::chrono::seconds limit, std::future<T> call) {
    if (call.wait_for(limit) != std::future_status::ready) client_.Close();
    return call.get();
  }

  auto StartAcquire(const std::string& key, const LockOptions& options = {}) {
    return std::async(std::launch::async,
                      [this, key, options] { return client_.AcquireSessionless(key, options); });
  }

  TestServer server_ = StartServer();
  Relay relay_{server_.address()};
  LockClient direct_ = server_.NewClient({.connect_timeout = 1min}).value();
  LockClient client_ = LockClient::Create({.addresses = {relay_.address(), server_.address()},
                                           .ttl = 1min,
                                           .connect_timeout = 1min,
                                           .background_release = true})
                           .value();
};

[[noreturn]] void ExitWhileHolding(const char* address) {
  if (address == nullptr) std::abort();
  const ClientOptions options = {.addresses = {address}, .ttl = 1min, .connect_timeout = 1min};
  LockClient first = LockClient::Create(options).value();
  LockClient second = LockClient::Create(options).value();
  const Lock own = first.Acquire("own").value();
  const Lock other =
      std::async(std::launch::async, [&] { return second.Acquire("other").value(); }).get();
  std::exit(own.Check().ok() && other.Check().ok() ? 0 : 1);
}

TEST_F(FrozenDaemonTest, ExitFreesRemoteKeysUnlessAnotherThreadMayUseThem) {
  // The child runs this test from its start, so the variable leads it to the parent's daemon.
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  setenv("EXIT_TEST_ADDRESS", relay_.address().c_str(), /*replace=*/0);
  EXPECT_EXIT((server_.Stop(), ExitWhileHolding(std::getenv("EXIT_TEST_ADDRESS"))),
              testing::ExitedWithCode(0), "");
  unsetenv("EXIT_TEST_ADDRESS");
  EXPECT_TRUE(direct_.Acquire("own", {.wait = 10s}).ok());
  EXPECT_TRUE(IsBusy(direct_.Acquire("other", {.wait = 500ms}).status()));
}

TEST_F(FrozenDaemonTest, AnObserverMovesOn) {
  Lock term;
  const auto on_change = [&](const std::optional<Leader>& leader) {
    if (leader.has_value()) return false;
    relay_.Freeze();
    term = direct_.Campaign("e", "a").value();
    return true;
  };
  auto observed = std::async(std::launch::async, [&] { return client_.Observe("e", on_change); });
  EXPECT_EQ(Within(20s, std::move(observed)), absl::OkStatus());
}

TEST_F(FrozenDaemonTest, CloseSignalsAndFailsCallsBeforeItFlushes) {
  const Lock busy = direct_.Acquire("busy").value();
  auto waiter = std::async(std::launch::async, [&] { return client_.Acquire("busy").status(); });
  while (direct_.Inspect("busy").value().waiter_count == 0) std::this_thread::yield();
  const absl::Status status = client_.WithLock("work", [&](Lock& lock) {
    Lock released = client_.Acquire("k").value();
    relay_.Freeze();
    EXPECT_EQ(released.Release(), absl::OkStatus());
    std::promise<void> signalled;
    const std::stop_callback on_loss(lock.stop_token(), [&] { signalled.set_value(); });

    auto closed = std::async(std::launch::async, [&] { client_.Close(); });
    signalled.get_future().wait();
    EXPECT_NE(waiter.get().ToString().find("client was closed"), std::string::npos);
    EXPECT_PRED1(absl::IsCancelled, client_.TryAcquire("new").status());
    EXPECT_EQ(closed.wait_for(1s), std::future_status::timeout) << "the flush came first";
    relay_.Thaw();
    closed.get();
    EXPECT_PRED1(IsBusy, direct_.TryAcquire("work").status());
    return absl::OkStatus();
  });
  EXPECT_EQ(LostReason(status), "SESSION_CLOSED");
}

// Callers that wake together leave the sending to the last of them, which may have no command of
// its own.
TEST_F(FrozenDaemonTest, NoCommandWaitsForAPingWhenCallersWakeTogether) {
  client_ = LockClient::Create({.addresses = {relay_.address()}, .ttl = 1min}).value();
  const LockOptions options = {.lease = 1min, .reentrant = false};
  ASSERT_TRUE(client_.Acquire("connect", options).ok());
  for (int round = 0; round < 20; ++round) {
    relay_.Freeze();
    std::vector<std::future<absl::StatusOr<Lock>>> callers;
    for (int i = 0; i < 16; ++i) {
      const std::string key = absl::StrCat(round, "-", i, "-key");
      callers.push_back(std::async(std::launch::async, [this, key, i, options] {
        if (i % 2 == 0) client_.Acquire(key, options).value().Release().IgnoreError();
        return client_.Acquire(key, options);
      }));
      while (!relay_.HasForwarded(key)) std::this_thread::yield();
    }
    relay_.Thaw();
    std::vector<Lock> kept;  // a release would send the commands of the others
    for (auto& caller : callers) {
      absl::StatusOr<Lock> lock = Within(8s, std::move(caller));
      ASSERT_EQ(lock.status(), absl::OkStatus());
      kept.push_back(*std::move(lock));
    }
  }
}

TEST_F(FrozenDaemonTest, AnUnlimitedWaitRepeatsItsCommandAtTheNextAddress) {
  ASSERT_TRUE(client_.Inspect("k").ok());
  relay_.Freeze();
  const auto lock = Within(25s, StartAcquire("k", {.permits = 2}));
  ASSERT_EQ(lock.status(), absl::OkStatus());
  EXPECT_EQ(direct_.Inspect("k").value().holder_count, 1U);
  EXPECT_TRUE(relay_.HasForwarded(HoldName::Parse(lock->Serialize()).value().owner));
}

TEST_F(FrozenDaemonTest, ARenewalMovesOnWithinItsLeaseAndLeavesNoWaiterBehind) {
  Lock busy = direct_.Acquire("busy").value();
  auto waiter = StartAcquire("busy");
  while (direct_.Inspect("busy").value().waiter_count == 0) std::this_thread::yield();
  SessionlessLock lock = client_.AcquireSessionless("k", {.lease = 9s}).value();
  relay_.Freeze();
  EXPECT_EQ(lock.Renew(), absl::OkStatus());
  EXPECT_EQ(busy.Release(), absl::OkStatus());
  EXPECT_EQ(Within(25s, std::move(waiter)).status(), absl::OkStatus());
}

TEST_F(FrozenDaemonTest, ARenewalOutlastsAPauseOfTheOnlyDaemon) {
  client_ = LockClient::Create({.addresses = {relay_.address()}, .connect_timeout = 1s}).value();
  SessionlessLock lock = client_.Restore(direct_.AcquireSessionless("k")->Serialize()).value();
  relay_.Freeze();
  auto renewed = std::async(std::launch::async, [&] { return lock.Renew(); });
  EXPECT_EQ(renewed.wait_for(2s), std::future_status::timeout);
  relay_.Thaw();
  EXPECT_EQ(renewed.get(), absl::OkStatus());
}

}  // namespace
}  // namespace holdfast
