// SPDX-License-Identifier: Apache-2.0
//
// Calls whose daemon stops responding. Needs HOLDFAST_BIN.
#include <gtest/gtest.h>

#include <cstdlib>
#include <future>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "holdfast/test_server.h"
#include "src/base/hold_name.h"
#include "tests/support/relay.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class FrozenDaemonTest : public ::testing::Test {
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
  const std::string socket_ = server_.address().substr(sizeof "unix://" - 1);
  const std::string relayed_ = server_.address() + "2";
  testing::Relay relay_{socket_ + "2", socket_};
  LockClient direct_ = server_.NewClient({.connect_timeout = 1min}).value();
  LockClient client_ = LockClient::Create({.addresses = {relayed_, server_.address()},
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
  setenv("EXIT_TEST_ADDRESS", relayed_.c_str(), /*replace=*/0);
  EXPECT_EXIT((server_.Stop(), ExitWhileHolding(std::getenv("EXIT_TEST_ADDRESS"))),
              ::testing::ExitedWithCode(0), "");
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
  client_ = LockClient::Create({.addresses = {relayed_}, .ttl = 1min}).value();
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
  client_ = LockClient::Create({.addresses = {relayed_}, .connect_timeout = 1s}).value();
  SessionlessLock lock = client_.Restore(direct_.AcquireSessionless("k")->Serialize()).value();
  relay_.Freeze();
  auto renewed = std::async(std::launch::async, [&] { return lock.Renew(); });
  EXPECT_EQ(renewed.wait_for(2s), std::future_status::timeout);
  relay_.Thaw();
  EXPECT_EQ(renewed.get(), absl::OkStatus());
}

}  // namespace
}  // namespace holdfast
