// SPDX-License-Identifier: Apache-2.0
//
// A key's requests travel to the store together. The tests count round trips, and put faults and
// other daemons' requests inside one.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "src/engine/waiting/pipelining.h"
#include "tests/unit/engine/engine_rig.h"

namespace holdfast::engine {
namespace {

class Pipelining : public ::testing::Test {
 protected:
  static constexpr uint64_t kChannel = 1;
  static constexpr absl::Duration kWait = absl::Minutes(1);

  explicit Pipelining(EngineOptions options = {}) : rig_(std::move(options)) {
    rig_.Open(kChannel, absl::ZeroDuration());
  }

  // As a library's request arrives: with an owner that the server has derived.
  Acquire Fresh(absl::Duration wait, Mode mode = Mode::kExclusive, uint32_t limit = 0) {
    Acquire acquire = rig_.MakeAcquire("k", absl::StrCat("an-owner-for-number-", ++commands_));
    acquire.command_id = absl::StrCat("command-", commands_);
    acquire.owner_is_derived = true;
    acquire.wait = wait;
    acquire.mode = mode;
    acquire.limit = limit;
    return acquire;
  }
  Acquire Named(absl::Duration wait, Mode mode = Mode::kExclusive, uint32_t limit = 0) {
    Acquire acquire = Fresh(wait, mode, limit);
    acquire.owner_is_derived = false;
    return acquire;
  }
  uint64_t Ask(Acquire acquire) { return rig_.Ask(kChannel, std::move(acquire)); }
  template <typename Make>
  std::vector<uint64_t> AskMany(int count, const Make& make) {
    std::vector<uint64_t> requests;
    while (count-- > 0) requests.push_back(Ask(make()));
    return requests;
  }

  // Another daemon's requests.
  HoldRef AcquireElsewhere(const std::string& owner, Mode mode = Mode::kExclusive,
                           uint32_t limit = 0) {
    AcquireOp op;
    op.hold = {{"default", "k"}, owner, "hold-of-" + owner, ""};
    op.lease = absl::Seconds(30);
    op.mode = mode;
    op.limit = limit;
    EXPECT_TRUE(std::holds_alternative<Granted>(rig_.table().Apply({1, op}, rig_.now()).result));
    return op.hold;
  }
  void ReleaseElsewhere(const HoldRef& hold) {
    rig_.table().Apply({1, ReleaseOp{hold, ReleaseKind::kOne, "a-release"}}, rig_.now());
    rig_.table().TakeFreed();
  }

  // Answers what is in flight, a millisecond later each time, until `done`. Returns how often.
  template <typename Done>
  int RoundTripsUntil(const Done& done) {
    int round_trips = 0;
    for (; !done() && !rig_.held_up().empty(); ++round_trips) {
      rig_.Pass(absl::Milliseconds(1));
      requests_ += rig_.held_up().size();
      rig_.LetGoRoundTrip();
      rig_.Pass(absl::ZeroDuration());
    }
    EXPECT_TRUE(done());
    return round_trips;
  }
  template <typename Kind>
  int RoundTripsFor(const std::vector<uint64_t>& requests) {
    return RoundTripsUntil([&] { return CountOf<Kind>(requests) == std::ssize(requests); });
  }
  template <typename Kind>
  int64_t CountOf(const std::vector<uint64_t>& requests) {
    return std::ranges::count_if(requests, [&](uint64_t request) {
      return rig_.Answer<Kind>(kChannel, request).has_value();
    });
  }
  std::vector<uint64_t> ReleaseAll(const std::vector<uint64_t>& granted) {
    std::vector<uint64_t> releases;
    releases.reserve(granted.size());
    for (const uint64_t request : granted) {
      releases.push_back(
          rig_.GiveUp(kChannel, rig_.Answer<Grant>(kChannel, request).value_or(Grant())));
    }
    return releases;
  }

  EngineRig rig_;
  int commands_ = 0;
  size_t requests_ = 0;  // that RoundTripsUntil has answered
};

TEST_F(Pipelining, ReadersAndPermitsThatExcludeNobodyTakeOneRoundTripEachWay) {
  rig_.HoldUp();
  for (const Ordering ordering : {Ordering::kBarging, Ordering::kFifo}) {
    for (const Mode mode : {Mode::kShared, Mode::kPermit}) {
      const std::vector<uint64_t> acquires = AskMany(50, [&] {
        Acquire acquire = Named(kWait, mode, mode == Mode::kPermit ? 50 : 0);
        acquire.ordering = ordering;
        return acquire;
      });
      EXPECT_EQ(RoundTripsFor<Grant>(acquires), 1);
      EXPECT_EQ(RoundTripsFor<ReleaseAnswer>(ReleaseAll(acquires)), 1);
    }
  }
}

TEST_F(Pipelining, ReadersBehindAWriterFollowTheFirstTogether) {
  const Grant writer = rig_.Take(kChannel, Fresh({}));
  const std::vector<uint64_t> readers = AskMany(50, [&] { return Fresh(kWait, Mode::kShared); });
  rig_.HoldUp();
  rig_.GiveUp(kChannel, writer);
  EXPECT_EQ(RoundTripsFor<Grant>(readers), 2);
}

TEST_F(Pipelining, EachReleaseOfAPermitCarriesTheNextWaitersTry) {
  const auto permit = [&] { return Fresh(kWait, Mode::kPermit, 10); };
  const std::vector<uint64_t> holders = AskMany(10, permit);
  const std::vector<uint64_t> next = AskMany(10, permit);
  const std::vector<uint64_t> rest = AskMany(100, permit);
  rig_.HoldUp();
  ReleaseAll(holders);
  EXPECT_EQ(RoundTripsFor<Grant>(next), 1);
  EXPECT_EQ(requests_, 20u);
  EXPECT_EQ(CountOf<Grant>(rest), 0);
}

TEST_F(Pipelining, TriesForFreedPermitsDoubleWithEachRoundTrip) {
  const HoldRef writer = AcquireElsewhere(kBob);
  const auto permit = [&] { return Fresh(kWait, Mode::kPermit, 31); };
  const std::vector<uint64_t> first = AskMany(31, permit);
  AskMany(300, permit);
  ReleaseElsewhere(writer);
  rig_.HoldUp();
  rig_.Pass(limits::kWakeRetry);
  EXPECT_EQ(RoundTripsFor<Grant>(first), 5);
  EXPECT_LE(requests_, 31u + 5);
}

TEST_F(Pipelining, OneRefusalAnswersTheTriesThatArrivedBeforeItWasSent) {
  AcquireElsewhere(kBob);
  rig_.HoldUp();
  const std::vector<uint64_t> tries = AskMany(500, [&] { return Fresh({}); });
  EXPECT_LE(RoundTripsFor<NotAcquired>(tries), 3);
  EXPECT_LE(requests_, 6u);
}

TEST_F(Pipelining, ATryThatArrivesAfterARefusalWasSentGetsTheFreeKey) {
  const HoldRef holder = AcquireElsewhere(kBob);
  rig_.HoldUp();
  const uint64_t early = Ask(Fresh({}));
  rig_.Pass(absl::Milliseconds(1));
  const uint64_t late = Ask(Fresh({}));
  rig_.LetGoOne();
  ReleaseElsewhere(holder);
  rig_.LetGo();
  EXPECT_EQ(CountOf<NotAcquired>({early}), 1);
  EXPECT_EQ(CountOf<Grant>({late}), 1);
}

TEST_F(Pipelining, ARefusalAnswersNoOtherModeAndNoOwnerThatMayHoldTheKey) {
  AcquireElsewhere(kBob, Mode::kShared);
  rig_.HoldUp();
  const std::vector<uint64_t> writers = AskMany(3, [&] { return Fresh({}); });
  const uint64_t reader = Ask(Fresh({}, Mode::kShared));
  Acquire upgrade = Named({});
  upgrade.owner = kBob;
  const uint64_t holder = Ask(upgrade);
  RoundTripsFor<absl::Status>({holder});
  EXPECT_EQ(rig_.Refused(kChannel, holder), Reason::kUpgradeRefused);
  EXPECT_EQ(CountOf<NotAcquired>(writers), 3);
  EXPECT_EQ(CountOf<Grant>({reader}), 1);
}

TEST_F(Pipelining, TriesOfNamedOwnersTravelTogether) {
  AcquireElsewhere(kBob);
  rig_.HoldUp();
  const int count = static_cast<int>(2 * kMaxInFlightPerKey);
  EXPECT_EQ(RoundTripsFor<NotAcquired>(AskMany(count, [&] { return Named({}); })), 2);
}

TEST_F(Pipelining, AWaiterWithADerivedOwnerNeedsNoProbe) {
  AcquireElsewhere(kBob);
  Ask(Fresh(kWait));
  rig_.HoldUp();
  AskMany(20, [&] { return Fresh(kWait); });
  EXPECT_TRUE(rig_.held_up().empty());
  Ask(Named(kWait));
  EXPECT_EQ(rig_.held_up().size(), 1u);
}

TEST_F(Pipelining, AReleaseWaitsForNoProbeAndNoQueueUpkeep) {
  const Grant holder = rig_.Take(kChannel, Fresh({}));
  const auto fifo = [&](absl::Duration wait) {
    Acquire acquire = Fresh(wait);
    acquire.ordering = Ordering::kFifo;
    return acquire;
  };
  AskMany(200, [&] { return fifo(absl::Seconds(1)); });
  rig_.HoldUp();
  rig_.Pass(absl::Seconds(1));
  AskMany(200, [&] { return fifo(kWait); });
  EXPECT_EQ(RoundTripsFor<ReleaseAnswer>({rig_.GiveUp(kChannel, holder)}), 1);
}

TEST_F(Pipelining, OneOwnersReleasesGoOneAtATimeSoThatARepeatFreesNothing) {
  constexpr int kCounts = static_cast<int>(limits::kOpsPerHold) + 2;
  Grant grant;
  for (int i = 0; i < kCounts; ++i) grant = rig_.Take(kChannel, rig_.MakeAcquire("k", kAlice));
  rig_.HoldUp();
  for (int i = 1; i < kCounts; ++i) rig_.GiveUp(kChannel, grant);
  rig_.Down(/*carry_out=*/true);
  rig_.LetGo();
  rig_.Up();
  EXPECT_EQ(rig_.OwnerOf("k"), kAlice);
  rig_.GiveUp(kChannel, grant);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(Pipelining, ABatchWhoseResponseIsLostIsCountedOnceAndItsCancelledMemberIsUndone) {
  rig_.HoldUp();
  std::vector<uint64_t> permits = AskMany(5, [&] { return Fresh(kWait, Mode::kPermit, 5); });
  rig_.Do(Cancel{{kChannel, permits[2]}});
  permits.erase(permits.begin() + 2);
  rig_.Down(/*carry_out=*/true);
  rig_.LetGo();
  rig_.Up();
  EXPECT_EQ(CountOf<Grant>(permits), 4);
  ReleaseAll(permits);
  EXPECT_EQ(rig_.OwnerOf("k"), "");
}

TEST_F(Pipelining, ATryIsNotRefusedByAGrantThatWasCancelledBeforeItArrived) {
  rig_.HoldUp();
  rig_.Do(Cancel{{kChannel, Ask(Named(kWait))}});
  RoundTripsFor<Grant>({Ask(Named({}))});
}

TEST_F(Pipelining, APermitThatIsFreedBetweenTwoTriesGoesToTheEarlierWaiter) {
  const HoldRef holder = AcquireElsewhere(kBob, Mode::kPermit, 1);
  rig_.HoldUp();
  const std::vector<uint64_t> waiters = AskMany(2, [&] { return Fresh(kWait, Mode::kPermit, 1); });
  ASSERT_EQ(rig_.held_up().size(), 2u);
  rig_.LetGoOne();
  ReleaseElsewhere(holder);
  rig_.table().Restore({"default", "k"}, std::nullopt);  // without its reservation
  rig_.LetGo();
  EXPECT_EQ(CountOf<Grant>({waiters[0]}), 1);
  EXPECT_EQ(CountOf<Grant>({waiters[1]}), 0);
  ReleaseAll({waiters[0]});
  EXPECT_EQ(CountOf<Grant>({waiters[1]}), 1);
}

TEST_F(Pipelining, RequestsThatFailTogetherAreRepeatedAfterTheFirstPause) {
  rig_.HoldUp();
  const std::vector<uint64_t> readers = AskMany(20, [&] { return Fresh(kWait, Mode::kShared); });
  rig_.RefuseAll();
  rig_.LetGo();
  rig_.AcceptAll();
  rig_.Pass(2 * limits::kFirstRefusalPause);
  EXPECT_EQ(CountOf<Grant>(readers), 20);
  EXPECT_EQ(rig_.refusals(), 20);
}

class PipeliningNearALimit : public Pipelining {
 protected:
  static EngineOptions Options() {
    EngineOptions options;
    options.max_holds_per_session = 6;
    return options;
  }
  PipeliningNearALimit() : Pipelining(Options()) {}
};

TEST_F(PipeliningNearALimit, TriesOfOneKeyLeaveRoomForOtherKeys) {
  AcquireElsewhere(kBob);
  rig_.HoldUp();
  const std::vector<uint64_t> tries = AskMany(20, [&] { return Named({}); });
  const uint64_t other = Ask(rig_.MakeAcquire("a"));
  RoundTripsFor<NotAcquired>(tries);
  EXPECT_EQ(CountOf<Grant>({other}), 1);
}

TEST_F(Pipelining, ARefusedTryOfAWriterKeepsNoReaderOut) {
  AcquireElsewhere(kBob, Mode::kShared);
  rig_.HoldUp();
  Ask(Named({}, Mode::kShared));
  const uint64_t writer = Ask(Named({}));
  const uint64_t reader = Ask(Named({}, Mode::kShared));
  rig_.LetGo();
  EXPECT_TRUE(rig_.Answer<NotAcquired>(kChannel, writer));
  EXPECT_TRUE(rig_.Answer<Grant>(kChannel, reader));
}

// Each digit of `sequence` is a writer's try, a reader's try, a waiting reader, or a round trip.
TEST_F(Pipelining, RefusedWritersKeepNoReaderOutInAnyOrder) {
  constexpr int kSteps = 5;
  rig_.HoldUp();
  for (int sequence = 0; sequence < 4 << (2 * kSteps); ++sequence) {
    SCOPED_TRACE(sequence);
    const HoldRef other = AcquireElsewhere(absl::StrCat(kBob, sequence), Mode::kShared);
    std::vector<uint64_t> readers;
    std::vector<uint64_t> writers;
    for (int step = 1; step <= kSteps; ++step) {
      const int digit = (sequence >> (2 * step)) % 4;
      if (digit == 3) {
        rig_.Pass(absl::Milliseconds(1));
        rig_.LetGoRoundTrip();
        continue;
      }
      Acquire acquire = Fresh(digit == 2 ? kWait : absl::ZeroDuration(),
                              digit == 0 ? Mode::kExclusive : Mode::kShared);
      acquire.owner_is_derived = sequence % 2 == 0;
      acquire.ordering = sequence % 4 < 2 ? Ordering::kFifo : Ordering::kBarging;
      (digit == 0 ? writers : readers).push_back(Ask(std::move(acquire)));
    }
    RoundTripsUntil([&] { return rig_.held_up().empty(); });
    ASSERT_EQ(CountOf<Grant>(readers), std::ssize(readers));
    ASSERT_EQ(CountOf<NotAcquired>(writers), std::ssize(writers));
    ReleaseAll(readers);
    RoundTripsUntil([&] { return rig_.held_up().empty(); });
    ReleaseElsewhere(other);
  }
}

TEST_F(Pipelining, NamedOwnersThatAreNewShareARefusal) {
  AcquireElsewhere(kBob);
  rig_.HoldUp();
  const std::vector<uint64_t> tries = AskMany(100, [&] {
    Acquire acquire = Named({});
    acquire.new_owner = true;
    return acquire;
  });
  RoundTripsUntil([&] { return rig_.Answer<NotAcquired>(kChannel, tries.back()).has_value(); });
  EXPECT_LE(requests_, 3) << "two tries and a subscription";
}

}  // namespace
}  // namespace holdfast::engine
