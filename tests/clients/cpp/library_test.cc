// SPDX-License-Identifier: Apache-2.0
//
// The shared validity vectors, and what is particular to C++. Needs a daemon in HOLDFAST_ADDRESS.
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <future>
#include <mutex>
#include <nlohmann/json.hpp>
#include <stdexcept>
#include <thread>

#include "client/lib/convert.h"
#include "client/lib/endpoint.h"
#include "client/lib/hold_book.h"
#include "client/lib/session.h"
#include "holdfast/lock_client.h"

namespace holdfast::client {
namespace {

using nlohmann::json;
using namespace std::chrono_literals;

json Vectors(const char* group) {
  json vectors = json::parse(std::ifstream("tests/clients/validity.json")).at(group);
  EXPECT_FALSE(vectors.empty());
  return vectors;
}

absl::Duration Ms(const json& value) { return absl::Milliseconds(value.get<int64_t>()); }
BootTime At(const json& value) { return BootTime() + Ms(value); }
std::optional<absl::Duration> OptionalMs(const json& object, const char* name) {
  return object.contains(name) ? std::optional(Ms(object[name])) : std::nullopt;
}

void Replay(const json& step, HoldBook& book) {
  if (step["op"] == "pong") {
    PongTimes pong{OptionalMs(step, "valid_for"), {}};
    for (const json& entry : step["classes"]) {
      pong.classes.push_back({entry["lease_class"], Ms(entry["valid_for"]), Ms(entry["margin"])});
    }
    return book.OnPong(At(step["sent"]), pong, At(step["at"]));
  }
  v1::SessionOpened opened;
  v1::Grant& grant = *opened.add_kept();
  grant.set_hold_id("hold");
  grant.set_lease_class(step["lease_class"]);
  *grant.mutable_waited() = ToMessage(Ms(step["waited"]));
  *grant.mutable_lease() = ToMessage(Ms(step["lease"]));
  *grant.mutable_safety_margin() = ToMessage(Ms(step["margin"]));
  if (const auto remaining = OptionalMs(step, "max_hold_remaining")) {
    *grant.mutable_max_hold_remaining() = ToMessage(*remaining);
  }
  if (step["op"] == "kept") return book.OnResumed(At(step["sent"]), opened, At(step["at"]));
  book.OnGrant(At(step["sent"]), grant, At(step["at"]));
}

TEST(ValidityVectors, Holds) {
  for (const json& vector : Vectors("holds")) {
    HoldBook book(SessionValidity({}, {}, {}));
    for (const json& step : vector["steps"]) {
      Replay(step, book);
      const BootTime expected = At(step["until"]) > At(step["at"]) ? At(step["until"]) : BootTime();
      EXPECT_EQ(book.ValidUntil("hold", At(step["at"])), expected) << vector["name"];
    }
  }
}

TEST(ValidityVectors, Sessions) {
  for (const json& vector : Vectors("sessions")) {
    const absl::Duration span = std::max(Ms(vector["ttl"]), Ms(vector["reconnect_grace"]));
    HoldBook book(SessionValidity(At(vector["sent"]), span, Ms(vector["margin"])));
    EXPECT_EQ(book.NextDeadline(), At(vector["until"])) << vector["name"];
    for (const json& pong : vector["pongs"]) {
      book.OnPong(At(pong["sent"]), PongTimes(), At(pong["at"]));
      const bool over = At(pong["until"]) <= At(pong["at"]);
      EXPECT_EQ(book.NextDeadline(), over ? BootTime::Infinite() : At(pong["until"]))
          << vector["name"];
    }
  }
}

TEST(ValidityVectors, PingIntervals) {
  for (const json& vector : Vectors("ping_intervals")) {
    EXPECT_EQ(PingInterval(Ms(vector["ttl"]), OptionalMs(vector, "shortest_lease"),
                           OptionalMs(vector, "valid_for")),
              Ms(vector["interval"]));
  }
}

// A channel does not connect before its first call, and none is made here.
TEST(BearerToken, NeedsTlsExceptOnThisMachine) {
  for (const char* local : {"127.0.0.1:1", "localhost:1", "[::1]:1", "unix:///nowhere"}) {
    EXPECT_TRUE(Connect(local, {}, {"secret", ""}).ok()) << local;
  }
  for (const char* remote : {"locks.invalid:1", "127.0.0.1.invalid:1", "127.0.0.invalid:1"}) {
    EXPECT_TRUE(absl::IsInvalidArgument(Connect(remote, {}, {"secret", ""}).status())) << remote;
  }
  EXPECT_FALSE(Connect("localhost:1", {}, {"two\nlines", ""}).ok());
  EXPECT_FALSE(Connect("localhost:1", {}, {"", "tests"}).ok());
}

class LockTest : public testing::Test {
 protected:
  bool IsFree() { return client_.TryAcquire(key_, {.reentrant = false}).ok(); }

  LockClient client_ = LockClient::Create({.connect_timeout = 1min}).value();
  const std::string key_ = testing::UnitTest::GetInstance()->current_test_info()->name();
};

TEST_F(LockTest, MovingTransfersAndAssigningReleases) {
  Lock kept;
  {
    Lock first = client_.Acquire(key_).value();
    kept = std::move(first);
  }
  EXPECT_FALSE(IsFree());
  const std::stop_token stop = kept.stop_token();
  kept = Lock();
  EXPECT_TRUE(stop.stop_requested());
  EXPECT_FALSE(kept.Check().ok());
  EXPECT_TRUE(IsFree());
}

TEST_F(LockTest, ANewThreadDoesNotInheritFromAFinishedOne) {
  Lock kept;
  std::thread([&] { kept = client_.Acquire(key_).value(); }).join();
  std::thread([&] { EXPECT_TRUE(IsBusy(client_.TryAcquire(key_).status())); }).join();
}

TEST_F(LockTest, ANonReentrantLockExcludesItsOwnThread) {
  const Lock lock = client_.Acquire(key_, {.reentrant = false}).value();
  EXPECT_TRUE(IsBusy(client_.TryAcquire(key_).status()));
}

TEST_F(LockTest, AReaderCannotUpgrade) {
  const Lock lock = client_.Acquire(key_, {.shared = true}).value();
  EXPECT_TRUE(IsSelfWait(client_.Acquire(key_).status()));
}

TEST_F(LockTest, ALockThatOutlivesItsClientIsLost) {
  Lock lock = LockClient::Create()->Acquire(key_).value();
  EXPECT_TRUE(lock.stop_token().stop_requested());
  EXPECT_EQ(LostReason(lock.Release()), "SESSION_CLOSED");
  EXPECT_TRUE(client_.Acquire(key_, {.wait = 20s}).ok());
}

std::string AwaitLoss(const Lock& lock) {
  std::promise<std::string> reason;
  const std::stop_callback on_loss(lock.stop_token(),
                                   [&] { reason.set_value(LostReason(lock.Check())); });
  return reason.get_future().get();
}

TEST_F(LockTest, AnExpiredLockDoesNotFailItsThreadsNextAcquire) {
  const Lock chain = client_.Acquire(key_ + "/outer").value();
  const Lock expired = client_.Acquire(key_, {.max_hold = 1s}).value();
  EXPECT_EQ(AwaitLoss(expired), "MAX_HOLD");
  const Lock next = client_.Acquire(key_, {.wait = 20s}).value();
  EXPECT_GT(next.token(), expired.token());
  EXPECT_EQ(client_.TryAcquire(key_).value().token(), next.token());
}

TEST_F(LockTest, ReentryFailsInsideABlockWhoseLockIsLost) {
  const auto work = [&](Lock& lock) {
    AwaitLoss(lock);
    EXPECT_TRUE(IsLost(client_.Acquire(key_).status()));
    return absl::CancelledError();
  };
  EXPECT_EQ(LostReason(client_.WithLock(key_, work, {.max_hold = 1s})), "MAX_HOLD");
}

TEST_F(LockTest, AStopCallbackMayReleaseAndClose) {
  Lock lock = client_.Acquire(key_, {.max_hold = 1s}).value();
  std::promise<absl::Status> released;
  const std::stop_callback on_loss(lock.stop_token(), [&] {
    const absl::Status status = lock.Release();
    client_.Close();
    released.set_value(status);
  });
  EXPECT_EQ(LostReason(released.get_future().get()), "MAX_HOLD");
}

TEST_F(LockTest, ReenteredHandlesReleaseInAnyOrder) {
  Lock outer = client_.AcquireAll({key_, key_ + "/other"}).value();
  Lock inner = client_.Acquire(key_, {.shared = true}).value();
  EXPECT_TRUE(outer.Release().ok());
  EXPECT_TRUE(client_.TryAcquire(key_ + "/other", {.reentrant = false}).ok());
  EXPECT_TRUE(inner.Check().ok());
  EXPECT_FALSE(IsFree());
  EXPECT_TRUE(inner.Release().ok());
  EXPECT_TRUE(IsFree());
}

TEST_F(LockTest, AReentryThatAsksForMoreIsCountedByTheDaemon) {
  Lock outer = client_.Acquire(key_).value();
  Lock inner = client_.AcquireAll({key_, key_ + "/other"}).value();
  EXPECT_TRUE(inner.Release().ok());
  EXPECT_FALSE(IsFree());
  EXPECT_TRUE(outer.Release().ok());
  EXPECT_TRUE(IsFree());
}

TEST_F(LockTest, AThreadThatWasGivenAnOwnerDoesNotEnterItsOtherKeys) {
  const Lock given = client_.Acquire(key_ + "/given").value();
  const Lock other = client_.Acquire(key_).value();
  std::thread([&] {
    const Lock guest = client_.Acquire(key_ + "/given", {.owner = given.owner()}).value();
    EXPECT_TRUE(IsBusy(client_.TryAcquire(key_).status()));
  }).join();
}

TEST_F(LockTest, AThreadDoesNotEnterAKeyThatAnotherClientHoldsAsItsOwner) {
  const Lock outer = client_.Acquire(key_ + "/outer").value();
  LockClient service = LockClient::Create().value();
  Lock guest = service.Acquire(key_, {.owner = outer.owner()}).value();
  EXPECT_TRUE(IsBusy(client_.TryAcquire(key_).status()));
  EXPECT_TRUE(guest.Release().ok());
  EXPECT_TRUE(client_.Acquire(key_, {.wait = 10s, .reentrant = false}).ok());
}

TEST_F(LockTest, ANestedAcquireTreatsItsOwnersOtherWorkAsARivalInEveryMode) {
  const std::string own = key_ + "/outer";
  const Lock outer = client_.Acquire(own).value();
  LockClient service = LockClient::Create().value();
  for (LockClient* other : {&client_, &service}) {
    for (LockOptions mode :
         {LockOptions{}, LockOptions{.shared = true}, LockOptions{.permits = 2}}) {
      mode.owner = outer.owner();
      mode.reentrant = false;
      Lock guest = other->Acquire(key_, mode).value();
      EXPECT_PRED1(IsBusy, client_.TryAcquire(key_).status());
      EXPECT_PRED1(IsBusy, client_.AcquireAll({own, key_}, {.wait = 0s}).status());
      EXPECT_PRED1(IsBusy, client_.AcquireAll({key_, own}, {.wait = 100ms}).status());
      EXPECT_EQ(guest.Release(), absl::OkStatus());
      ASSERT_TRUE(client_.Acquire(key_, {.wait = 10s, .reentrant = false}).ok());
    }
  }
  EXPECT_PRED1(IsBusy, service.TryAcquire(own).status());
}

TEST_F(LockTest, AMultiKeyReentryWaitsForItsOwnersOtherWork) {
  const std::string own = key_ + "/outer";
  Lock outer = client_.Acquire(own).value();
  Lock guest = client_.Acquire(key_, {.reentrant = false, .owner = outer.owner()}).value();
  const int64_t guest_token = guest.token();
  const Lock timer = client_.Acquire(key_ + "/timer", {.max_hold = 1s, .reentrant = false}).value();
  const std::stop_callback later(timer.stop_token(), [&] { guest.Release().IgnoreError(); });
  Lock both = client_.AcquireAll({own, key_}, {.wait = 30s}).value();
  EXPECT_EQ(both.tokens()[0], outer.token());
  EXPECT_GT(both.tokens()[1], guest_token);
  EXPECT_TRUE(both.Release().ok() && outer.Release().ok());
  EXPECT_TRUE(client_.AcquireAll({own, key_}, {.wait = 10s, .reentrant = false}).ok());
}

TEST_F(LockTest, AReaderCannotUpgradeInAMultiKeyAcquire) {
  const Lock lock = client_.Acquire(key_, {.shared = true}).value();
  EXPECT_PRED1(IsSelfWait, client_.AcquireAll({key_, key_ + "/other"}, {.wait = 10s}).status());
}

TEST_F(LockTest, ARetryInsideALockDoesNotKeepTheCancelledCallsMinimumHold) {
  const Lock outer = client_.Acquire(key_ + "/outer").value();
  // The cancel has to cross the grant, so try it at many moments.
  for (int round = 0; round < 200; ++round) {
    const std::string key = key_ + std::to_string(round);
    std::stop_source cancel;
    const BootTime due = MachineClock().Now() + absl::Microseconds(2 * round);
    const std::jthread canceller([&] {
      while (MachineClock().Now() < due) std::this_thread::yield();
      cancel.request_stop();
    });
    if (client_.Acquire(key, {.stop = cancel.get_token(), .min_hold = 5min}).ok()) continue;
    ASSERT_TRUE(client_.Acquire(key, {.wait = 10s}).ok());
    ASSERT_TRUE(client_.Acquire(key, {.wait = 10s, .reentrant = false}).ok());
  }
}

TEST_F(LockTest, ClosingASessionUndoesAGrantThatIsOnItsWay) {
  std::promise<void> deaf;
  std::promise<void> hear;
  std::once_flag once;
  SessionOptions options;
  options.on_event = [&](const SessionEvent& event) {
    if (event.kind != SessionEvent::Kind::kContended) return;
    std::call_once(once, [&] {
      deaf.set_value();
      hear.get_future().wait();  // no reply is read meanwhile
    });
  };
  const auto channel = Connect(std::getenv("HOLDFAST_ADDRESS"), {}, {}).value();
  const auto session = Session::Open(channel, options).value();
  v1::AcquireRequest request;
  request.set_key(key_ + "/contended");
  ASSERT_TRUE(session->Acquire(request).ok());
  const std::jthread rival([&](const std::stop_token& stop) {
    client_.Acquire(key_ + "/contended", {.stop = stop}).IgnoreError();
  });
  deaf.get_future().wait();

  request.set_key(key_);
  *request.mutable_wait() = ToMessage(absl::Minutes(1));
  *request.mutable_min_hold() = ToMessage(absl::Minutes(5));
  auto answer = std::async(std::launch::async, [&] { return session->Acquire(request).status(); });
  while (IsFree()) std::this_thread::yield();
  std::thread closer([&] { session->Close(); });
  EXPECT_EQ(answer.wait_for(10s), std::future_status::ready);
  hear.set_value();
  closer.join();
  EXPECT_TRUE(absl::IsCancelled(answer.get()));
  EXPECT_TRUE(client_.Acquire(key_, {.wait = 10s}).ok());
}

TEST_F(LockTest, WorkMayDestroyItsClientAndKeepsTheKey) {
  std::optional<LockClient> own = LockClient::Create().value();
  const absl::Status status = own->WithLock(key_, [&](Lock& lock) {
    const Lock inner = own->Acquire(key_).value();
    own.reset();
    EXPECT_TRUE(lock.stop_token().stop_requested());
    EXPECT_FALSE(IsFree());
    return absl::OkStatus();
  });
  EXPECT_EQ(LostReason(status), "SESSION_CLOSED");
  EXPECT_TRUE(IsFree());
}

TEST_F(LockTest, MistakesAreErrorsAlsoInALocalReentry) {
  const Lock lock = client_.Acquire(key_).value();
  EXPECT_TRUE(absl::IsInvalidArgument(client_.Acquire(key_, {.lease = 1ms}).status()));
  EXPECT_TRUE(absl::IsInvalidArgument(client_.AcquireAll({key_, key_}).status()));
  EXPECT_TRUE(absl::IsInvalidArgument(client_.Semaphore("s", 0).TryAcquire().status()));
  EXPECT_TRUE(
      absl::IsInvalidArgument(client_.Semaphore("s", 2).Acquire({.shared = true}).status()));
}

TEST_F(LockTest, ThePermitsOptionReentersAndWarnsOnce) {
  testing::internal::CaptureStderr();
  std::vector<Lock> permits(3);
  for (Lock& permit : permits) permit = client_.TryAcquire(key_, {.permits = 1}).value();
  const std::string said = testing::internal::GetCapturedStderr();
  EXPECT_NE(said.find("Semaphore"), std::string::npos);
  EXPECT_EQ(said.find("Semaphore"), said.rfind("Semaphore"));
}

TEST_F(LockTest, AForkedChildGetsErrorsInsteadOfHanging) {
  const Lock lock = client_.Acquire(key_).value();
  const pid_t child = fork();
  if (child == 0) {
    alarm(20);
    _exit(absl::IsFailedPrecondition(client_.Acquire(key_).status()) &&
                  absl::IsFailedPrecondition(LockClient::Create().status()) &&
                  lock.stop_token().stop_requested()
              ? 0
              : 1);
  }
  int status = -1;
  waitpid(child, &status, 0);
  EXPECT_EQ(status, 0);
}

TEST_F(LockTest, CloseCancelsObserversAndAcquires) {
  EXPECT_TRUE(absl::IsCancelled(client_.Observe(key_, [&](const std::optional<Leader>&) {
    client_.Close();
    return true;
  })));
  EXPECT_TRUE(absl::IsCancelled(client_.Acquire(key_).status()));
}

TEST_F(LockTest, ABackgroundReleaseDoesNotSplitACallChain) {
  client_ = LockClient::Create({.connect_timeout = 1min, .background_release = true}).value();
  const Lock outer = client_.Acquire(key_).value();
  for (int i = 0; i < 50; ++i) {
    const Lock inner = client_.TryAcquire(key_ + "/inner").value();
    ASSERT_EQ(inner.owner(), outer.owner());
  }
}

TEST_F(LockTest, LeadResignsIfTheWorkThrows) {
  const auto throws = [](Lock&) -> absl::Status { throw std::runtime_error("work"); };
  EXPECT_THROW(client_.Lead(key_, "a", throws).IgnoreError(), std::runtime_error);
  EXPECT_TRUE(
      absl::IsDataLoss(client_.Lead(key_, "b", [](Lock&) { return absl::DataLossError(""); })));
}

TEST_F(LockTest, LeadCampaignsAgainIfTheWorkThrowsAfterItsTerm) {
  int terms = 0;
  const auto work = [&](Lock& term) {
    if (++terms > 1) return absl::OkStatus();
    term.Release().IgnoreError();
    throw std::runtime_error("stale token");
  };
  EXPECT_TRUE(client_.Lead(key_, "a", work).ok());
  EXPECT_EQ(terms, 2);
}

TEST_F(LockTest, LeadNeverSharesTheOwnerOfItsThread) {
  const Lock outer = client_.Acquire(key_ + "/outer").value();
  const auto work = [&](Lock& term) {
    EXPECT_NE(term.owner(), outer.owner());
    return absl::OkStatus();
  };
  EXPECT_TRUE(client_.Lead(key_, "a", work).ok());
}

TEST_F(LockTest, WorkThatWaitsForItsOwnElectionIsAnError) {
  const LockOptions waits = {.wait = 5s};
  const auto acquire = [&](Lock&) { return client_.Acquire(key_, waits).status(); };
  const auto work = [&](Lock& term) {
    absl::Status status = acquire(term);
    EXPECT_PRED1(IsSelfWait, status);
    if (!IsSelfWait(status)) return status;  // some of the next calls would never return
    EXPECT_PRED1(IsSelfWait, client_.AcquireAll({key_ + "/other", key_}, waits).status());
    EXPECT_PRED1(IsSelfWait, client_.Acquire(key_, {.owner = "0123456789abcdef"}).status());
    EXPECT_PRED1(IsSelfWait, client_.AcquireSessionless(key_, waits).status());
    EXPECT_PRED1(IsSelfWait, client_.Campaign(key_, "b").status());
    EXPECT_PRED1(IsSelfWait, client_.Lead(key_, "b", acquire));
    EXPECT_PRED1(IsSelfWait, client_.Lead(key_ + "/other", "b", acquire));
    EXPECT_PRED1(IsBusy, client_.TryAcquire(key_).status());
    std::thread([&] {
      EXPECT_PRED1(IsBusy, client_.Acquire(key_, {.wait = 50ms}).status());
    }).join();
    return client_.WithLock(key_, acquire, {.owner = term.owner()});
  };
  EXPECT_EQ(client_.Lead(key_, "a", work), absl::OkStatus());
  EXPECT_EQ(client_.Acquire(key_, waits).status(), absl::OkStatus());
}

TEST_F(LockTest, EmptyWorkIsAnError) {
  EXPECT_PRED1(absl::IsInvalidArgument, client_.WithLock(key_, nullptr));
  EXPECT_PRED1(absl::IsInvalidArgument, client_.Semaphore(key_, 1).WithPermit(nullptr));
}

TEST_F(LockTest, ASessionlessHolderHasTheClientsName) {
  client_ = LockClient::Create({.name = "web 1", .connect_timeout = 1min}).value();
  SessionlessLock lock = client_.AcquireSessionless(key_).value();
  EXPECT_EQ(client_.Inspect(key_).value().holders.at(0).client.name, "web 1");
  EXPECT_TRUE(lock.Release().ok());
  // gRPC would abort on this name.
  client_ = LockClient::Create({.name = "caf\u00e9", .connect_timeout = 1min}).value();
  EXPECT_TRUE(client_.AcquireSessionless(key_).value().Release().ok());
}

TEST_F(LockTest, ASessionlessLockOutlivesItsObjectAndItsClient) {
  std::string text;
  {
    LockClient web = LockClient::Create({.connect_timeout = 1min}).value();
    EXPECT_TRUE(absl::IsInvalidArgument(web.AcquireSessionless(key_, {.min_hold = 1s}).status()));
    SessionlessLock lock = web.TryAcquireSessionless(key_).value();
    web = LockClient::Create().value();
    EXPECT_TRUE(absl::IsCancelled(lock.Renew()));
    text = lock.Serialize();
  }
  EXPECT_FALSE(IsFree());
  EXPECT_TRUE(client_.Restore(text)->Release().ok());
  EXPECT_TRUE(IsFree());
}

}  // namespace
}  // namespace holdfast::client
