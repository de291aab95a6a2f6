// SPDX-License-Identifier: Apache-2.0
//
// The line of a key, which all daemons on a store share. Where a store serves one daemon only, that
// one speaks for the others.
#include <gmock/gmock.h>

#include <map>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "tests/conformance/store_test.h"

namespace holdfast::testing {
namespace {

using limits::kClaimTime;

class LineTest : public StoreTest {
 protected:
  // One daemon's view of the store.
  StoreClient& Daemon(const std::string& name) {
    if (!environment_->shared()) return *client_;
    std::unique_ptr<StoreClient>& client = daemons_[name];
    if (client == nullptr) {
      client = std::make_unique<StoreClient>(&loop_, environment_->MakeStore(&loop_));
      EXPECT_TRUE(client->StartAndWait());
      WaitUntilAdmitted(*client);
      client->Ask(SubscribeOp{{"default", "k"}});
    }
    return *client;
  }
  void SetUp() override {
    StoreTest::SetUp();
    if (!environment_->has_lines()) GTEST_SKIP();
    Expect<Subscribed>(SubscribeOp{{"default", "k"}});
  }

  // A waiter of that daemon; FIFO where it has a number.
  AcquireOp Waiter(const std::string& daemon, uint64_t number = 0) {
    AcquireOp op = Acquire(Hold("k", absl::StrCat("waiter-", daemon, number)));
    op.attempt()->place = {daemon, number};
    op.attempt()->queue = QueueAction::kDequeue;
    return op;
  }
  AcquireOp Reader(const std::string& daemon, uint64_t number) {
    AcquireOp op = Waiter(daemon, number);
    op.mode = Mode::kShared;
    return op;
  }
  // For one of two permits.
  AcquireOp Permit(const std::string& daemon, uint64_t number) {
    AcquireOp op = Waiter(daemon, number);
    op.mode = Mode::kPermit;
    op.limit = 2;
    return op;
  }
  // Daemon a holds both permits, b and then c wait for one, and a releases one.
  void FreeAPermitForTwoWaiters() {
    Do<Granted>("a", Permit("a", 1));
    Do<Granted>("a", Permit("a", 2));
    Do<Busy>("b", Permit("b", 1));
    Do<Busy>("c", Permit("c", 1));
    Do<Released>("a", Release(Permit("a", 1).hold));
  }
  template <typename T>
  T Do(const std::string& daemon, decltype(StoreRequest::op) op) {
    return As<T>(Decision(Daemon(daemon), op, Daemon(daemon).Ask(op)));
  }
  void Wait(const std::string& daemon, uint64_t number = 0) {
    Do<Busy>(daemon, Waiter(daemon, number));
  }
  bool Woken(const std::string& daemon, const std::string& by_name) {
    while (const auto wake = Daemon(daemon).WaitEvent(StoreEvent::Kind::kWake, absl::Seconds(2))) {
      if (wake->daemon == by_name) return true;
    }
    return false;
  }
  // Somebody holds the key, and gives it back when told to.
  void Take() { Expect<Granted>(Acquire(Hold("k", "a"))); }
  // RunWithoutStall can outlast the usual lease on a busy machine.
  void TakeForLong() {
    AcquireOp op = Acquire(Hold("k", "a"));
    op.lease = limits::kDefaultMaxLease;
    Expect<Granted>(op);
  }
  Released Give() {
    Daemon("a");
    return Expect<Released>(Release(Hold("k", "a")));
  }
  Released PassOn(const std::string& daemon, PassOnOp::Kind kind, Place place) {
    return Do<Released>(daemon, PassOnOp{{"default", "k"}, place, kind});
  }
  // Silence counts only while the store responds, so a stall starts the span again.
  bool RunWithoutStall(absl::Duration span) {
    const BootTime start = loop_.clock().Now();
    for (BootTime since = start, now = start; now - since < span;) {
      if (now - start > absl::Minutes(2)) return false;
      loop_.RunFor(absl::Milliseconds(50));
      client_->Ask(InspectOp{{"default", "unused"}});
      const BootTime before = std::exchange(now, loop_.clock().Now());
      if (now - before > absl::Milliseconds(250)) since = now;
    }
    return true;
  }

  std::map<std::string, std::unique_ptr<StoreClient>> daemons_;
};
INSTANTIATE_TEST_SUITE_P(Stores, LineTest, ::testing::ValuesIn(AllStoreKinds()),
                         [](const auto& info) { return info.param.name; });

TEST_P(LineTest, AReleasedKeyIsKeptForTheFirstInLineWhoIsTold) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  Take();
  Wait("b");
  Wait("c");
  const Released released = Give();
  EXPECT_EQ(released.handed_to, "b");
  EXPECT_FALSE(released.freed);
  EXPECT_EQ(released.kept_for, kClaimTime);
  EXPECT_TRUE(Woken("b", "b"));

  const Busy busy = Do<Busy>("c", Waiter("c"));
  EXPECT_EQ(busy.handed_to, "b");
  EXPECT_LE(busy.free_in, kClaimTime);
  Expect<Busy>(Acquire(Hold("k", "newcomer")));
  EXPECT_TRUE(Do<Granted>("b", Waiter("b")).others_first) << "c stands there";
  EXPECT_EQ(Do<Released>("b", Release(Waiter("b").hold)).handed_to, "c");
  EXPECT_FALSE(Do<Granted>("c", Waiter("c")).others_first);
  EXPECT_TRUE(Do<Released>("c", Release(Waiter("c").hold)).freed) << "nobody is left in line";
}

TEST_P(LineTest, WhoWaitedBeforeStandsInFrontOfThoseWhoCameLater) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  Take();
  Wait("b", 1);
  for (const auto& [daemon, waited] :
       {std::pair{"c", 50}, std::pair{"d", 70}, std::pair{"e", 60}}) {
    AcquireOp waiter = Waiter(daemon, 1);
    waiter.attempt()->waited = absl::Seconds(waited);
    Do<Busy>(daemon, waiter);
  }
  Wait("f", 1);
  std::string next = Give().handed_to, order;
  while (!next.empty() && order.size() < 5) {
    order += next;
    Do<Granted>(next, Waiter(next, 1));
    next = Do<Released>(next, Release(Waiter(next, 1).hold)).handed_to;
  }
  EXPECT_EQ(order, "decbf");
}

TEST_P(LineTest, TakingAKeyOnceMoreSaysNothingOfTurns) {
  for (const Mode mode : {Mode::kExclusive, Mode::kShared}) {
    AcquireOp first = Waiter("b");
    first.mode = mode;
    Do<Granted>("b", first);
    AcquireOp behind = Waiter("c");
    behind.mode = mode == Mode::kShared ? Mode::kExclusive : mode;
    Do<Busy>("c", behind);
    AcquireOp again = first;
    again.op_id = "again";
    const Granted more = Do<Granted>("b", again);
    EXPECT_EQ(more.owner_count, 2u);
    EXPECT_EQ(more.mode, mode);
    EXPECT_FALSE(more.others_first) << "it is no new ownership";
    EXPECT_TRUE(Do<Granted>("b", again).replayed);
    AcquireOp joins = first;  // another session's hold is none either
    joins.hold = Hold("k", "waiter-b0", "s2");
    EXPECT_FALSE(Do<Granted>("b", joins).others_first);
    Do<Released>("b", Release(first.hold, ReleaseKind::kAll));
    EXPECT_EQ(Do<Released>("b", Release(joins.hold, ReleaseKind::kAll)).handed_to, "c");
    Do<Granted>("c", behind);
    Do<Released>("c", Release(behind.hold));
  }
}

TEST_P(LineTest, AnAttemptInTheSameStepAsTheReleaseGoesFirst) {
  Take();
  Wait("b");
  const uint64_t release = client_->Submit(Release(Hold("k", "a")));
  const uint64_t attempt = client_->Submit(Acquire(Hold("k", "another")));
  EXPECT_EQ(As<Released>(client_->Wait(release)).handed_to, "");
  As<Granted>(client_->Wait(attempt));
  EXPECT_EQ(Expect<Released>(Release(Hold("k", "another"))).handed_to, "b");
}

TEST_P(LineTest, AFifoAttemptInTheSameStepAsTheReleaseWaitsItsTurn) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  Take();
  Wait("b", 7);
  Wait("c", 1);
  Daemon("c");
  StoreClient& daemon = environment_->shared() ? Daemon("a") : *client_;
  const uint64_t release = daemon.Submit(Release(Hold("k", "a")));
  const uint64_t attempt = daemon.Submit(Waiter("a", 3));
  As<Released>(daemon.Wait(release));
  EXPECT_EQ(As<Busy>(daemon.Wait(attempt)).handed_to, "b");
  EXPECT_TRUE(Woken("b", "b"));
  Do<Granted>("b", Waiter("b", 7));
  EXPECT_EQ(Do<Released>("b", Release(Waiter("b", 7).hold)).handed_to, "c");
  Do<Granted>("c", Waiter("c", 1));
  EXPECT_EQ(Do<Released>("c", Release(Waiter("c", 1).hold)).handed_to, "a") << "third in line";
}

TEST_P(LineTest, AFreeKeyGoesToABargingNewcomerAndNotToAFifoOne) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  AcquireOp brief = Acquire(Hold("k", "a"));
  brief.lease = kShortSpan;
  Expect<Granted>(brief);
  Wait("b", 1);
  ASSERT_TRUE(loop_.RunUntil(
      [&] {
        return As<KeyReport>(client_->Ask(InspectOp{{"default", "k"}})).free();
      },
      kExpiryLimit));
  Daemon("b").ForgetEvents();  // one store tells of the expiry
  EXPECT_EQ(Do<Busy>("c", Waiter("c", 1)).handed_to, "b");
  EXPECT_TRUE(Woken("b", "b"));
  Do<Granted>("b", Waiter("b", 1));
  Do<Released>("b", Release(Waiter("b", 1).hold));
  Do<Granted>("c", Waiter("c", 1));
  Do<Released>("c", Release(Waiter("c", 1).hold));

  Expect<Granted>(brief);
  Wait("b");
  ASSERT_TRUE(loop_.RunUntil([&] {
    return As<KeyReport>(client_->Ask(InspectOp{{"default", "k"}})).free();
  }));
  Expect<Granted>(Acquire(Hold("k", "newcomer")));
}

TEST_P(LineTest, WhatIsNotClaimedInTimeGoesToTheNext) {
  Take();
  Wait("b");
  Wait("c");
  EXPECT_EQ(Give().handed_to, "b");
  EXPECT_EQ(PassOn("a", PassOnOp::Kind::kUnclaimed, {"b", 0}).handed_to, "") << "there is time";
  Released released;
  ASSERT_TRUE(loop_.RunUntil([&] {
    released = PassOn("a", PassOnOp::Kind::kUnclaimed, {"b", 0});
    return !released.handed_to.empty();
  }));
  EXPECT_EQ(released.handed_to, "c");
  Do<Granted>("c", Waiter("c"));
  // b was only slow: with its next sign of life it counts again, where it stood.
  Wait("b");
  EXPECT_EQ(Do<Released>("c", Release(Waiter("c").hold)).handed_to, "b");
}

TEST_P(LineTest, WhatWasClaimedIsNotPassedOn) {
  Take();
  Wait("b");
  Give();
  Do<Granted>("b", Waiter("b"));
  Wait("c");
  const Released released = PassOn("a", PassOnOp::Kind::kUnclaimed, {"b", 0});
  EXPECT_EQ(released.handed_to, "");
  EXPECT_FALSE(released.freed);
  EXPECT_EQ(Do<Released>("b", Release(Waiter("b").hold)).handed_to, "c");
}

TEST_P(LineTest, ADaemonThatHasClaimedAndReleasedAKeyKeepsItsPlaceForOthers) {
  const HoldRef other = Hold("other", "a");
  Do<Granted>("a", Acquire(other));
  AcquireOp waiter = Waiter("b", 1);
  waiter.hold = Hold("other", "b");
  Do<Busy>("b", waiter);
  Take();
  Wait("b");
  Give();
  Do<Granted>("b", Waiter("b"));
  Do<Released>("b", Release(Waiter("b").hold));
  PassOn("a", PassOnOp::Kind::kUnclaimed, {"b", 0});
  EXPECT_EQ(Do<Released>("a", Release(other)).handed_to, "b");
}

TEST_P(LineTest, WhoOnlyAsksForHisOwnKeyClaimsNone) {
  Daemon("c");  // its start can outlast the time to claim
  Take();
  Wait("b", 1);
  Give();
  AcquireOp probe = Waiter("b", 2);
  probe.operation = operation::Probe{{.queue = QueueAction::kEnqueue, .place = {"b", 2}}};
  Do<Busy>("b", probe);
  EXPECT_EQ(Do<Busy>("c", Waiter("c", 1)).handed_to, "b");
  Do<Granted>("b", Waiter("b", 1));
}

TEST_P(LineTest, WhoeverGaveUpPassesTheKeyOnAtOnce) {
  Take();
  Wait("b");
  Wait("c", 1);
  Wait("c", 2);
  Give();
  EXPECT_EQ(PassOn("b", PassOnOp::Kind::kLeave, {"b", 0}).handed_to, "c");
  EXPECT_EQ(PassOn("c", PassOnOp::Kind::kLeave, {"c", 1}).handed_to, "") << "it has another one";
  EXPECT_TRUE(PassOn("c", PassOnOp::Kind::kLeaveAll, {"c", 0}).freed);
  Expect<Granted>(Acquire(Hold("k", "newcomer")));
}

TEST_P(LineTest, APlaceOfManyGoesToTheEndWhenOneOfThemIsServed) {
  Take();
  Wait("b");
  Wait("c");
  Give();
  AcquireOp one = Waiter("b");
  one.attempt()->queue = QueueAction::kRequeue;
  EXPECT_TRUE(Do<Granted>("b", one).others_first);
  EXPECT_EQ(Do<Released>("b", Release(one.hold)).handed_to, "c");
  Do<Granted>("c", Waiter("c"));
  EXPECT_EQ(Do<Released>("c", Release(Waiter("c").hold)).handed_to, "b");
}

TEST_P(LineTest, AWaitingWriterKeepsReadersOffUntilItGivesUp) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  AcquireOp read = Acquire(Hold("k", "reader"));
  read.mode = Mode::kShared;
  Expect<Granted>(read);
  Wait("b");
  AcquireOp late = Waiter("c");
  late.mode = Mode::kShared;
  Do<Busy>("c", late);
  Expect<Granted>(read);  // who reads may read once more
  Daemon("c").ForgetEvents();
  PassOn("b", PassOnOp::Kind::kWriterGone, {"b", 0});
  EXPECT_TRUE(Woken("c", ""));
  Do<Granted>("c", late);
}

TEST_P(LineTest, ReadersOfAllDaemonsAreToldWhenAReadingPhaseBegins) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  Take();
  AcquireOp read = Waiter("b");
  read.mode = Mode::kShared;
  Do<Busy>("b", read);
  AcquireOp other = Waiter("c");
  other.mode = Mode::kShared;
  Do<Busy>("c", other);
  Give();
  Daemon("c").ForgetEvents();
  Do<Granted>("b", read);
  EXPECT_TRUE(Woken("c", ""));
  Do<Granted>("c", other);
}

TEST_P(LineTest, AFreePermitGoesToTheFirstFifoWaiter) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  FreeAPermitForTwoWaiters();
  const Busy busy = Do<Busy>("c", Permit("c", 1));
  EXPECT_EQ(busy.handed_to, "b");
  EXPECT_EQ(busy.free_in, kClaimTime);
  EXPECT_EQ(Do<Busy>("a", Permit("a", 3)).handed_to, "b");
  Do<Granted>("b", Permit("b", 1));
  Do<Released>("b", Release(Permit("b", 1).hold));
  EXPECT_EQ(Do<Busy>("a", Permit("a", 3)).handed_to, "c");
  Do<Granted>("c", Permit("c", 1));
}

TEST_P(LineTest, AFreePermitGoesToABargingNewcomer) {
  FreeAPermitForTwoWaiters();
  AcquireOp newcomer = Permit("a", 0);
  newcomer.attempt()->queue = QueueAction::kNone;
  Do<Granted>("a", newcomer);
}

TEST_P(LineTest, ABargingWaiterLeavesAFreePermitToADaemonThatHasWaitedLong) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  Do<Granted>("a", Permit("a", 1));
  Do<Granted>("a", Permit("a", 2));
  AcquireOp patient = Permit("b", 0);
  patient.attempt()->waited = 2 * limits::kBargingPatience;
  Do<Busy>("b", patient);
  Do<Released>("a", Release(Permit("a", 1).hold));
  EXPECT_EQ(Do<Busy>("a", Permit("a", 0)).handed_to, "b");
  Do<Granted>("b", patient);
}

TEST_P(LineTest, AFreePermitGoesToTheNextWaiterIfTheFirstLeaves) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  FreeAPermitForTwoWaiters();
  Do<Busy>("c", Permit("c", 1));
  Daemon("c").ForgetEvents();
  PassOn("b", PassOnOp::Kind::kLeave, {"b", 1});
  EXPECT_TRUE(Woken("c", ""));
  Do<Granted>("c", Permit("c", 1));
}

TEST_P(LineTest, AFreePermitGoesToTheNextWaiterIfTheFirstDoesNotClaimIt) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  FreeAPermitForTwoWaiters();
  Do<Busy>("c", Permit("c", 1));
  Daemon("c").ForgetEvents();
  PassOn("c", PassOnOp::Kind::kUnclaimed, {"b", 0});
  EXPECT_TRUE(Woken("c", ""));
  Do<Granted>("c", Permit("c", 1));
}

TEST_P(LineTest, FifoReadersJoinUpToTheFirstWriter) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  Take();
  Do<Busy>("b", Reader("b", 1));
  Do<Busy>("c", Reader("c", 1));
  Wait("d", 1);
  Do<Busy>("b", Reader("b", 2));
  Give();
  Do<Granted>("b", Reader("b", 1));
  Do<Busy>("b", Reader("b", 2));  // although the writer has not yet seen the readers
  Wait("d", 1);
  Do<Granted>("c", Reader("c", 1));  // although it has now
  PassOn("b", PassOnOp::Kind::kUnclaimed, {"d", 0});
  Do<Busy>("b", Reader("b", 2));
  Do<Released>("b", Release(Reader("b", 1).hold));
  EXPECT_EQ(Do<Released>("c", Release(Reader("c", 1).hold)).handed_to, "d");
}

TEST_P(LineTest, AFifoReentryLeavesItsDaemonsWaitersTheirPlaces) {
  Take();
  Wait("a", 1);
  Wait("b", 1);
  AcquireOp again = Waiter("a", 2);
  again.hold = Hold("k", "a");
  Do<Granted>("a", again);
  Give();
  EXPECT_EQ(Give().handed_to, "a");
}

TEST_P(LineTest, AWaiterForAnotherModeKeepsLaterOnesFromJoining) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  Do<Granted>("a", Permit("a", 1));
  Do<Busy>("b", Reader("b", 1));
  EXPECT_EQ(Do<Busy>("c", Permit("c", 1)).handed_to, "");
  PassOn("c", PassOnOp::Kind::kUnclaimed, {"b", 0});
  Do<Busy>("c", Permit("c", 1));
  Do<Busy>("a", Permit("a", 0));
  EXPECT_EQ(Do<Released>("a", Release(Permit("a", 1).hold)).handed_to, "b");
}

// On Redis, a daemon that has not claimed one key is passed over for all.
TEST_P(LineTest, AWaiterIsWokenAlsoIfTheFirstHasBeenPassedOverAlready) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  FreeAPermitForTwoWaiters();
  PassOn("c", PassOnOp::Kind::kUnclaimed, {"b", 0});
  ASSERT_TRUE(Woken("c", ""));
  loop_.RunFor(absl::Milliseconds(50));
  Daemon("c").ForgetEvents();
  PassOn("c", PassOnOp::Kind::kUnclaimed, {"b", 0});
  EXPECT_TRUE(Woken("c", ""));
}

TEST_P(LineTest, ADaemonThatWasIdleKeepsItsNewPlace) {
  if (environment_->moves_keys()) GTEST_SKIP() << "a wake-up may come too late for a turn";
  AcquireOp elsewhere = Waiter("c", 1);
  elsewhere.hold = Hold("other", "c");
  Expect<Granted>(Acquire(Hold("other", "a")));
  Do<Busy>("c", elsewhere);  // so c follows the others' heartbeats
  Do<Granted>("a", Reader("a", 1));
  Wait("b", 1);
  PassOn("b", PassOnOp::Kind::kLeave, {"b", 1});
  Daemon("b").Submit(UnsubscribeOp{{"default", "k"}});
  loop_.RunFor(limits::kDaemonSilence + absl::Seconds(1));
  Wait("b", 2);
  Do<Busy>("c", Reader("c", 2));
  Do<Busy>("c", Reader("c", 2));  // it would be first now, had the writer's place been dropped
}

TEST_P(LineTest, TheOrderOfADaemonsOwnPlacesIsItsBusiness) {
  Take();
  Wait("b", 1);
  Wait("c", 1);
  Wait("b", 2);
  Give();
  Do<Granted>("b", Waiter("b", 2));  // it has forgotten the other
  EXPECT_EQ(Do<Released>("b", Release(Waiter("b", 2).hold)).handed_to, "c");
  Do<Granted>("c", Waiter("c", 1));
  EXPECT_TRUE(Do<Released>("c", Release(Waiter("c", 1).hold)).freed);
}

// A daemon does not subscribe to a key that it holds.
TEST_P(LineTest, ADaemonWithoutSubscriptionsKeepsItsPlace) {
  if (!environment_->shared()) GTEST_SKIP() << "there is only one daemon";
  TakeForLong();
  Wait("b", 1);
  Wait("c", 1);
  Daemon("b").Submit(UnsubscribeOp{{"default", "k"}});
  Wait("b", 2);
  ASSERT_TRUE(RunWithoutStall(limits::kDaemonSilence));
  EXPECT_EQ(Give().handed_to, "b");
}

TEST_P(LineTest, AHundredPlacesOfADeadDaemonCostNoTime) {
  if (!environment_->shared()) GTEST_SKIP() << "the daemon would be dead itself";
  TakeForLong();
  for (uint64_t number = 1; number <= 100; ++number) Wait("dead", number);
  Wait("b", 1);
  Daemon("dead").StopStore();
  ASSERT_TRUE(RunWithoutStall(limits::kDaemonSilence));
  EXPECT_EQ(Give().handed_to, "b") << "one release skips them all";
  Do<Granted>("b", Waiter("b", 1));
  EXPECT_TRUE(Do<Released>("b", Release(Waiter("b", 1).hold)).freed) << "none gets a turn later";
}

}  // namespace
}  // namespace holdfast::testing
