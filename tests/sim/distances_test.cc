// SPDX-License-Identifier: Apache-2.0
//
// Daemons at unequal distances from the versioned store compete for one key, in every mode and
// ordering. The near ones write to it without a break. Nothing fails, so at all times:
//  * The key has no more holders than its mode allows.
//  * No request fails, and no hold is lost, although some last for longer than their lease.
//  * Each release ends, and each daemon gets its next grant, within a bound, however far away it
//  is.
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <iostream>
#include <string>
#include <variant>

#include "tests/sim/backend.h"
#include "tests/sim/bare_daemon.h"

namespace holdfast::sim {
namespace {

class DistancesScenario {
 public:
  DistancesScenario(uint64_t seed, bool with_trace) : world(seed, with_trace) {
    terms_.name = KeyAt(0);
    terms_.mode = std::vector{Mode::kExclusive, Mode::kShared, Mode::kPermit}[seed % 3];
    terms_.ordering = seed / 3 % 2 == 0 ? engine::Ordering::kBarging : engine::Ordering::kFifo;
    if (terms_.mode == Mode::kPermit) terms_.limit = world.OneOf<uint32_t>({2, 3, 100});
    terms_.new_owner = true;
    world.Note(RulesOf(terms_.mode).name, ", limit ", terms_.limit, ", ordering ", terms_.ordering);

    // In a large fleet, no single daemon writes often.
    const bool is_large = world.Chance(0.2);
    const Nanos wait =
        world.OneOf<Nanos>({0, world.Millis(40, 200), world.Millis(40, 200), kRunTime, kRunTime});
    for (int64_t left = is_large ? 16 : world.Between(1, 3); left > 0; --left) {
      StartDaemon(world.Millis(1, 3), is_large ? 1 : world.OneOf<int64_t>({1, 3, 8}),
                  {.wait = wait, .rest = (is_large ? 200 : 1) * kMillisecond});
    }
    for (int64_t left = world.Between(1, 3); left > 0; --left) {
      StartDaemon(world.Millis(5, 50), 1, {.wait = kRunTime, .holds_long = left == 1});
    }
    // Its waits can end before a write gets through.
    const Nanos distance = world.Millis(10, 30);
    if (world.Chance(0.5)) StartDaemon(distance, 1, {.wait = 7 * distance});
  }

  void Run() {
    for (Nanos end = 0; violation.empty() && end < kRunTime; end += 100 * kMillisecond) {
      while (violation.empty() && world.Step(end)) {
      }
      for (const Caller& caller : callers_) CheckProgress(caller);
    }
  }

  World world;
  std::string violation;
  int64_t grants = 0;
  Nanos longest_wait = 0;
  Nanos longest_release = 0;

 private:
  static constexpr Nanos kRunTime = 14 * kSecond;
  static constexpr Nanos kLeaseTime = 4 * kSecond;
  static constexpr Nanos kWaitBound = 4500 * kMillisecond;  // below limits::kWakeRetry
  static constexpr Nanos kReleaseBound = 2500 * kMillisecond;

  // Acquires the key, works and releases it, without end.
  struct Caller {
    enum class Phase { kWaiting, kHolding, kReleasing };
    Nanos wait = 0;
    Nanos rest = 0;           // at most, between a release and the next acquire
    bool holds_long = false;  // its next hold needs renewals
    BareDaemon* daemon = nullptr;
    uint64_t channel = 0;
    Phase phase = Phase::kWaiting;
    Nanos since = 0;
  };

  void Fail(const Caller& caller, const std::string& what) {
    if (violation.empty()) violation = absl::StrCat(caller.daemon->name, caller.channel, " ", what);
  }

  // `distance` is one way.
  void StartDaemon(Nanos distance, int64_t callers, const Caller& style) {
    engine::EngineOptions options;
    options.default_lease = ToDuration(kLeaseTime);
    BareDaemon& daemon = daemons_.emplace_back(&world, daemons_.size(), options);
    Link& link = daemon.links.emplace_back(&world, kMillisecond / 5);
    link.Slow(distance, 2 * kRunTime);
    daemon.Start(backend_->Connect(daemon.name, &daemon.process, &link));
    world.Note(daemon.name, " is ms ", distance / kMillisecond, " away, with ", callers,
               " callers that wait for ms ", style.wait / kMillisecond);
    for (; callers > 0; --callers) {
      Caller& caller = callers_.emplace_back(style);
      caller.daemon = &daemon;
      caller.channel =
          daemon.AddChannel([this, &caller](const engine::Event& e) { OnEvent(caller, e); });
      engine::OpenSession open;
      open.ttl = absl::ZeroDuration();
      daemon.Send(100 * kMillisecond, caller.channel, open);
    }
  }

  void Begin(Caller& caller, Caller::Phase phase) {
    caller.phase = phase;
    caller.since = world.now();
  }

  void Acquire(Caller& caller) {
    engine::Acquire acquire = terms_;
    acquire.owner = absl::StrCat("owner-", absl::Dec(++owners_, absl::kZeroPad16));
    acquire.wait = ToDuration(caller.wait);
    Begin(caller, Caller::Phase::kWaiting);
    caller.daemon->Send(world.Between(0, caller.rest), caller.channel, acquire);
  }

  void OnEvent(Caller& caller, const engine::Event& event) {
    if (std::holds_alternative<engine::SessionOpened>(event.body)) return Acquire(caller);
    if (std::holds_alternative<engine::Lost>(event.body)) return Fail(caller, "loses its hold");
    const auto* const reply = std::get_if<engine::Reply>(&event.body);
    if (reply == nullptr) return;
    if (const auto* grant = std::get_if<engine::Grant>(&reply->result)) {
      return OnGrant(caller, *grant);
    }
    if (const auto* status = std::get_if<absl::Status>(&reply->result)) {
      return Fail(caller, "gets " + status->ToString());
    }
    Acquire(caller);
  }

  void OnGrant(Caller& caller, const engine::Grant& grant) {
    world.Note(caller.daemon->name, caller.channel, " is granted after ms ",
               (world.now() - caller.since) / kMillisecond);
    ++grants;
    // Daemons take turns, so a waiter also waits for the turns of those in front at its own.
    for (Caller& other : callers_) {
      if (other.daemon == caller.daemon && other.phase == Caller::Phase::kWaiting)
        other.since = world.now();
    }
    Begin(caller, Caller::Phase::kHolding);
    const int64_t holders = std::ranges::count(callers_, Caller::Phase::kHolding, &Caller::phase);
    if (terms_.mode != Mode::kShared && holders > std::max<int64_t>(terms_.limit, 1)) {
      Fail(caller, "is one holder too many");
    }
    const bool is_long = std::exchange(caller.holds_long, false);
    const Nanos work = is_long ? kLeaseTime + kSecond : world.Millis(2, 20);
    if (is_long && terms_.mode == Mode::kExclusive) blocked_until_ = world.now() + work;
    world.After(work, [this, &caller, grant] {
      Begin(caller, Caller::Phase::kReleasing);
      caller.daemon->Send(0, caller.channel,
                          engine::Release{{}, grant.name, grant.owner, grant.hold_id, ""});
    });
  }

  void CheckProgress(const Caller& caller) {
    if (caller.phase == Caller::Phase::kWaiting) {
      longest_wait = std::max(longest_wait, world.now() - std::max(caller.since, blocked_until_));
      if (longest_wait > kWaitBound) Fail(caller, "starves");
    } else if (caller.phase == Caller::Phase::kReleasing) {
      longest_release = std::max(longest_release, world.now() - caller.since);
      if (longest_release > kReleaseBound) Fail(caller, "cannot release");
    }
  }

  const std::unique_ptr<Backend> backend_ = MakeVersionedBackend(&world);
  engine::Acquire terms_;
  std::deque<BareDaemon> daemons_;
  std::deque<Caller> callers_;
  Nanos blocked_until_ = 0;  // by a long exclusive hold
  int64_t owners_ = 0;
};

TEST(Search, Distances) {
  const uint64_t replayed = Setting("HOLDFAST_SIM_SEED", 0);
  const uint64_t first = replayed != 0 ? replayed : Setting("HOLDFAST_SIM_FIRST_SEED", 1);
  const uint64_t seeds =
      replayed != 0 ? 1 : Setting("HOLDFAST_SIM_SEEDS", HOLDFAST_SIM_DEFAULT_SEEDS) / 200 + 12;
  int64_t grants = 0;
  Nanos longest_wait = 0;
  Nanos longest_release = 0;
  for (uint64_t seed = first; seed < first + seeds; ++seed) {
    DistancesScenario scenario(seed, /*with_trace=*/replayed != 0);
    scenario.Run();
    if (replayed != 0) std::cout << scenario.world.Story();
    EXPECT_EQ(scenario.violation, "") << "replay with HOLDFAST_SIM_SEED=" << seed
                                      << " build/bin/tests/sim --gtest_filter=*Distances";
    grants += scenario.grants;
    longest_wait = std::max(longest_wait, scenario.longest_wait);
    longest_release = std::max(longest_release, scenario.longest_release);
  }
  std::cout << seeds << " scenarios: grants " << grants << "; longest wait in ms "
            << longest_wait / kMillisecond << "; longest release in ms "
            << longest_release / kMillisecond << "\n";
}

}  // namespace
}  // namespace holdfast::sim
