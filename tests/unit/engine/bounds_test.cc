// SPDX-License-Identifier: Apache-2.0
//
// How much may wait and be held: what is over a bound is refused by name before the store is asked,
// and what is there already goes on.
#include <gmock/gmock.h>

#include "tests/unit/engine/engine_rig.h"

namespace holdfast::engine {
namespace {

EngineOptions Bounds(size_t waiters, size_t of_one, size_t holds, size_t held_by_one) {
  EngineOptions options;
  options.max_waiters = waiters;
  options.max_waiters_per_session = of_one;
  options.max_holds = holds;
  options.max_holds_per_session = held_by_one;
  return options;
}

class Bounded : public EngineRig {
 public:
  explicit Bounded(const EngineOptions& options) : EngineRig(options) {}

  uint64_t AskWaiting(uint64_t channel, const std::string& key, const std::string& owner = "") {
    Acquire acquire = MakeAcquire(key, owner);
    acquire.wait = absl::Minutes(1);
    return Ask(channel, acquire);
  }
  uint64_t AskForAll(uint64_t channel, const std::vector<std::string>& keys, absl::Duration wait) {
    AcquireAll all;
    all.ns = "default";
    for (const std::string& key : keys) all.keys.push_back(KeyAndMode{key});
    all.wait = wait;
    return Tell(channel, all);
  }
  // What it was refused with; empty: it was not.
  std::string Why(uint64_t channel, uint64_t request) {
    const auto status = Answer<absl::Status>(channel, request);
    if (!status.has_value()) return "";
    EXPECT_EQ(status->code(), absl::StatusCode::kResourceExhausted) << *status;
    EXPECT_EQ(ReasonOf(*status), Reason::kLimitReached);
    return std::string(status->message());
  }
};

constexpr char kSessionWaits[] =
    "this session has reached its limit of 2 waiting requests (--max-waiters-per-session)";
constexpr char kDaemonWaits[] =
    "this daemon has reached its limit of 2 waiting requests (--max-waiters)";
constexpr char kSessionHolds[] =
    "this session has reached its limit of 2 locks held or being acquired "
    "(--max-holds-per-session)";
constexpr char kDaemonHolds[] =
    "this daemon has reached its limit of 2 session locks held or being acquired (--max-holds)";

TEST(WaiterBounds, AreASessionsOwn) {
  Bounded rig(Bounds(100, 2, 100, 100));
  rig.Open(1);
  rig.Open(2);
  rig.Take(2, rig.MakeAcquire("k", kBob));
  rig.AskWaiting(1, "k");
  rig.AskWaiting(1, "k");
  EXPECT_EQ(rig.Why(1, rig.AskWaiting(1, "k")), kSessionWaits);
  EXPECT_EQ(rig.Why(1, rig.AskWaiting(1, "free")), kSessionWaits);
  rig.Open(3);
  EXPECT_EQ(rig.Answers(3, rig.AskWaiting(3, "k")), 0);
}

TEST(WaiterBounds, CountBareLeasesIntoTheDaemonsOnly) {
  Bounded rig(Bounds(2, 1, 100, 100));
  rig.Open(1);
  rig.Take(1, rig.MakeAcquire("k", kBob));
  EXPECT_EQ(rig.Answers(8, rig.AskWaiting(8, "k")), 0);
  EXPECT_EQ(rig.Answers(8, rig.AskWaiting(8, "k")), 0);
  EXPECT_EQ(rig.Why(8, rig.AskWaiting(8, "k")), kDaemonWaits);
  EXPECT_EQ(rig.Why(1, rig.AskWaiting(1, "free")), kDaemonWaits);
}

TEST(WaiterBounds, TheEndOfAWaiterMakesRoom) {
  Bounded rig(Bounds(100, 2, 100, 100));
  rig.Open(1);
  rig.Open(2);
  const Grant held = rig.Take(2, rig.MakeAcquire("k", kBob));
  const uint64_t first = rig.AskWaiting(1, "k");
  rig.AskWaiting(1, "k");
  EXPECT_EQ(rig.Why(1, rig.AskWaiting(1, "k")), kSessionWaits);
  rig.Do(Cancel{{1, first}});
  EXPECT_EQ(rig.Answers(1, rig.AskWaiting(1, "k")), 0);
  EXPECT_EQ(rig.Why(1, rig.AskWaiting(1, "k")), kSessionWaits);
  rig.GiveUp(2, held);  // the next has it, and waits no more
  EXPECT_EQ(rig.Answers(1, rig.AskWaiting(1, "k")), 0);
  rig.Pass(absl::Minutes(2));
  EXPECT_EQ(rig.engine().status().waiters, 0u);
}

TEST(WaiterBounds, LeaveReentryAndReleaseAlone) {
  Bounded rig(Bounds(2, 2, 100, 100));
  rig.Open(1);
  rig.Open(2);
  rig.Take(2, rig.MakeAcquire("k", kBob));
  const Grant own = rig.Take(1, rig.MakeAcquire("own", kAlice));
  rig.AskWaiting(1, "k");
  rig.AskWaiting(1, "k");
  EXPECT_EQ(rig.Take(1, rig.MakeAcquire("own", kAlice)).hold_count, 2u);
  EXPECT_EQ(rig.Answer<ReleaseAnswer>(1, rig.GiveUp(1, own))->remaining_count, 1u);
  // They are bounded too, where the store does not answer.
  rig.HoldUp();
  rig.AskWaiting(1, "own", kAlice);
  rig.AskWaiting(1, "own", kAlice);
  EXPECT_EQ(rig.Why(1, rig.AskWaiting(1, "own", kAlice)), kSessionWaits);
}

TEST(WaiterBounds, CountASetAsOneForTheKeyThatItTries) {
  Bounded rig(Bounds(100, 2, 100, 100));
  rig.Open(1);
  rig.Open(2);
  rig.Take(2, rig.MakeAcquire("c", kBob));
  rig.AskForAll(1, {"a", "b", "c"}, absl::Minutes(1));
  rig.AskForAll(1, {"c", "d", "e"}, absl::Minutes(1));
  EXPECT_EQ(rig.Why(1, rig.AskForAll(1, {"x"}, absl::ZeroDuration())), kSessionWaits);
  EXPECT_EQ(rig.OwnerOf("x"), "");
}

TEST(WaiterBounds, OneConnectionLeavesRoomForOthersHoweverManySessionsItHas) {
  Bounded rig(Bounds(1000, 1000, 1000, 1000));
  rig.Open(1);
  rig.Take(1, rig.MakeAcquire("k", kBob));
  rig.SendFrom(7);
  size_t waiting = 0;
  for (uint64_t channel = 2; channel < 1002; ++channel) {
    rig.Open(channel);
    if (rig.Why(channel, rig.AskWaiting(channel, "k")).empty()) ++waiting;
  }
  EXPECT_EQ(waiting, 889u);  // eight times what it leaves
  EXPECT_THAT(rig.Why(2, rig.AskWaiting(2, "k")), testing::HasSubstr("this connection has used"));
  EXPECT_THAT(rig.Why(2000, rig.AskWaiting(2000, "k")),
              testing::HasSubstr("used its share"));  // bare
  rig.SendFrom(8);
  for (int i = 0; i < 50; ++i) EXPECT_EQ(rig.Why(1, rig.AskWaiting(1, "k")), "");
}

TEST(WaiterBounds, LeaveAFreeKeyToWhoDoesNotWait) {
  Bounded rig(Bounds(2, 2, 100, 100));
  rig.Open(1);
  rig.Open(2);
  rig.Take(1, rig.MakeAcquire("k", kBob));
  rig.AskWaiting(1, "k");
  rig.AskWaiting(1, "k");
  EXPECT_EQ(rig.Why(2, rig.AskWaiting(2, "k")), kDaemonWaits);
  rig.Take(2, rig.MakeAcquire("free", kAlice));
  // They are bounded too, where the store does not answer.
  rig.HoldUp();
  rig.Ask(2, rig.MakeAcquire("a", kAlice));
  rig.Ask(9, rig.MakeAcquire("b"));
  EXPECT_NE(rig.Why(9, rig.Ask(9, rig.MakeAcquire("c"))), "");
}

TEST(HoldBounds, OneConnectionLeavesRoomForOthersHoweverManySessionsItHas) {
  Bounded rig(Bounds(1000, 1000, 100, 100));
  rig.SendFrom(7);
  size_t held = 0;
  for (uint64_t channel = 1; channel <= 100; ++channel) {
    rig.Open(channel);
    if (rig.Why(channel, rig.Ask(channel, rig.MakeAcquire(absl::StrCat(channel)))).empty()) ++held;
  }
  EXPECT_EQ(held, 89u);
  rig.SendFrom(8);
  rig.Open(200);
  rig.Take(200, rig.MakeAcquire("k", kAlice));
}

TEST(HoldBounds, AreASessionsOwnAndTheDaemons) {
  Bounded rig(Bounds(100, 100, 3, 2));
  rig.Open(1);
  rig.Open(2);
  rig.Take(1, rig.MakeAcquire("a", kAlice));
  rig.Take(1, rig.MakeAcquire("b", kAlice));
  EXPECT_EQ(rig.Why(1, rig.Ask(1, rig.MakeAcquire("c", kAlice))), kSessionHolds);
  rig.Take(2, rig.MakeAcquire("c", kBob));
  EXPECT_THAT(rig.Why(2, rig.Ask(2, rig.MakeAcquire("d", kBob))),
              testing::HasSubstr("limit of 3 session locks"));
  EXPECT_EQ(rig.OwnerOf("d"), "");
  rig.Take(9, rig.MakeAcquire("d", kCarol));  // bare
}

TEST(HoldBounds, LeaveReentryAndReleaseAlone) {
  Bounded rig(Bounds(100, 100, 2, 2));
  rig.Open(1);
  const Grant a = rig.Take(1, rig.MakeAcquire("a", kAlice));
  rig.Take(1, rig.MakeAcquire("b", kAlice));
  EXPECT_EQ(rig.Take(1, rig.MakeAcquire("a", kAlice)).hold_count, 2u);
  rig.GiveUp(1, a);
  EXPECT_EQ(rig.Why(1, rig.Ask(1, rig.MakeAcquire("c", kAlice))), kSessionHolds);
  EXPECT_EQ(rig.Answer<ReleaseAnswer>(1, rig.GiveUp(1, a))->remaining_count, 0u);
  rig.Take(1, rig.MakeAcquire("c", kAlice));
}

TEST(HoldBounds, AFloodOfTriesDoesNotPass) {
  Bounded rig(Bounds(100, 100, 100, 2));
  rig.Open(1);
  rig.HoldUp();
  std::vector<uint64_t> asked;
  for (const char* key : {"a", "b", "c", "d"}) {
    asked.push_back(rig.Ask(1, rig.MakeAcquire(key, kAlice)));
  }
  const uint64_t again = rig.Ask(1, rig.MakeAcquire("a", kAlice));  // the same hold, if it is one
  EXPECT_EQ(rig.Why(1, asked[2]), kSessionHolds);
  EXPECT_EQ(rig.Why(1, asked[3]), kSessionHolds);
  EXPECT_EQ(rig.held_up().size(), 2u);
  rig.LetGo();
  EXPECT_EQ(rig.engine().status().holds, 2u);
  EXPECT_EQ(rig.Answer<Grant>(1, again)->hold_count, 2u);
}

TEST(HoldBounds, ATryThatFailsMakesRoom) {
  Bounded rig(Bounds(100, 100, 100, 1));
  rig.Open(1);
  rig.Open(2);
  const Grant held = rig.Take(2, rig.MakeAcquire("k", kBob));
  EXPECT_TRUE(rig.Answer<NotAcquired>(1, rig.Ask(1, rig.MakeAcquire("k", kAlice))).has_value());
  const uint64_t waiting = rig.AskWaiting(1, "k", kAlice);
  rig.Do(Cancel{{1, waiting}});
  rig.HoldUp();
  const uint64_t undone = rig.Ask(1, rig.MakeAcquire("free", kAlice));
  rig.Do(Cancel{{1, undone}});
  rig.LetGo();
  rig.Take(1, rig.MakeAcquire("another", kAlice));
}

TEST(HoldBounds, WhoHasWaitedIsRefusedWhenItsTurnComes) {
  Bounded rig(Bounds(100, 100, 100, 1));
  rig.Open(1);
  rig.Open(2);
  rig.Open(3);
  const Grant a = rig.Take(2, rig.MakeAcquire("a", kBob));
  const uint64_t for_a = rig.AskWaiting(1, "a", kAlice);
  const uint64_t behind = rig.AskWaiting(3, "a", kCarol);
  rig.Take(1, rig.MakeAcquire("b", kAlice));
  EXPECT_EQ(rig.Answers(1, for_a), 0);
  rig.GiveUp(2, a);
  EXPECT_THAT(rig.Why(1, for_a), testing::HasSubstr("--max-holds-per-session"));
  EXPECT_TRUE(rig.Answer<Grant>(3, behind).has_value());
}

TEST(HoldBounds, ManyThatHaveWaitedAreRefusedInPortions) {
  Bounded rig(Bounds(10'000, 10'000, 100, 1));
  rig.Open(1);
  rig.Open(2);
  rig.Open(3);
  const Grant a = rig.Take(2, rig.MakeAcquire("a", kBob));
  for (int i = 0; i < 1000; ++i) rig.AskWaiting(1, "a");
  const uint64_t last = rig.AskWaiting(3, "a", kCarol);
  rig.Take(1, rig.MakeAcquire("b", kAlice));
  rig.GiveUp(2, a);
  EXPECT_GT(rig.engine().status().waiters, 700u);
  EXPECT_LE(rig.engine().NextDeadline(), rig.now());
  rig.Pass(absl::ZeroDuration());
  EXPECT_EQ(rig.engine().status().waiters, 0u);
  EXPECT_TRUE(rig.Answer<Grant>(3, last).has_value());
}

TEST(HoldBounds, ASetThatMeetsOneKeepsNothing) {
  Bounded rig(Bounds(100, 100, 2, 2));
  rig.Open(1);
  const uint64_t three = rig.AskForAll(1, {"a", "b", "c"}, absl::ZeroDuration());
  EXPECT_EQ(rig.Why(1, three), kSessionHolds);
  for (const char* key : {"a", "b", "c"}) EXPECT_EQ(rig.OwnerOf(key), "") << key;
  rig.Open(2);
  rig.Take(1, rig.MakeAcquire("a", kAlice));
  const uint64_t two = rig.AskForAll(2, {"b", "c"}, absl::Minutes(1));
  EXPECT_EQ(rig.Why(2, two), kDaemonHolds);
  EXPECT_EQ(rig.engine().status().holds, 1u);
}

TEST(Leases, OneThatIsTooLongIsRefusedWithTheOptionThatBoundsIt) {
  EngineRig rig;
  rig.Open(1);
  Acquire acquire = rig.MakeAcquire("k");
  acquire.lease = EngineOptions().max_lease + absl::Milliseconds(1);
  const auto status = rig.Answer<absl::Status>(1, rig.Ask(1, acquire));
  ASSERT_TRUE(status.has_value());
  EXPECT_THAT(std::string(status->message()), ::testing::HasSubstr("--max-lease"));
}

}  // namespace
}  // namespace holdfast::engine
