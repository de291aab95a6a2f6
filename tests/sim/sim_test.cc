// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <iostream>
#include <map>
#include <mutex>
#include <thread>

#include "tests/sim/scenario.h"

namespace holdfast::sim {
namespace {

using Search = void (*)(Scenario&);

template <SessionStyle::Kind kKind>
void RunMovesOf(Scenario& scenario) {
  RunMoves(scenario, kKind);
}

constexpr Search kSearches[] = {RunContention,
                                RunMovesOf<SessionStyle::Kind::kWithGrace>,
                                RunMovesOf<SessionStyle::Kind::kDetachable>,
                                RunMovesOf<SessionStyle::Kind::kDefault>,
                                RunOutages,
                                RunBalancing,
                                RunRedisMoves};

// Runs the seeds on all processors, and returns the first violations by seed.
std::map<uint64_t, std::string> RunSeeds(Search search, uint64_t first, uint64_t seeds,
                                         Coverage& total) {
  const size_t max_violations = GTEST_FLAG_GET(break_on_failure) ? 1 : 8;
  std::atomic<uint64_t> next = first;
  std::mutex mutex;
  std::map<uint64_t, std::string> violations;
  const auto work = [&] {
    Coverage coverage;
    for (uint64_t seed = next++; seed < first + seeds; seed = next++) {
      Scenario scenario(seed, &coverage, /*with_trace=*/false);
      search(scenario);
      if (scenario.ok()) continue;
      const std::lock_guard lock(mutex);
      violations[seed] = scenario.checker.violation();
      if (violations.size() >= max_violations) next = first + seeds;
    }
    const std::lock_guard lock(mutex);
    for (const auto& [event, count] : coverage) total[event] += count;
  };
  std::vector<std::thread> threads(std::max(1U, std::thread::hardware_concurrency()));
  for (std::thread& thread : threads) thread = std::thread(work);
  for (std::thread& thread : threads) thread.join();
  return violations;
}

// Runs `percent` of HOLDFAST_SIM_SEEDS scenarios. So that a search that does nothing cannot pass,
// each of `events` must happen.
void Explore(Search search, uint64_t percent, const std::vector<std::string_view>& events) {
  Coverage coverage;
  if (const uint64_t seed = Setting("HOLDFAST_SIM_SEED", 0); seed != 0) {
    Scenario scenario(seed, &coverage, /*with_trace=*/true);
    search(scenario);
    std::cout << scenario.world.Story();
    EXPECT_EQ(scenario.checker.violation(), "");
    return;
  }
  const uint64_t setting = Setting("HOLDFAST_SIM_SEEDS", HOLDFAST_SIM_DEFAULT_SEEDS);
  const uint64_t seeds = std::max<uint64_t>(setting * percent / 100, 1);
  const uint64_t first = Setting("HOLDFAST_SIM_FIRST_SEED", 1);
  for (const auto& [seed, violation] : RunSeeds(search, first, seeds, coverage)) {
    ADD_FAILURE() << violation << "; replay with HOLDFAST_SIM_SEED=" << seed
                  << " build/bin/tests/sim --gtest_filter=*"
                  << ::testing::UnitTest::GetInstance()->current_test_info()->name();
  }
  if (::testing::Test::HasFailure() || setting < 1000) return;
  for (const std::string_view event : events) EXPECT_GT(coverage[event], 0) << event;
  std::cout << seeds << " scenarios:";
  for (const auto& [event, count] : coverage) std::cout << " " << event << " " << count << ";";
  std::cout << "\n";
}

void ExploreMoves(Search search, std::vector<std::string_view> events) {
  events.insert(events.end(),
                {"grants", "re-entries", "holds kept by a resume", "abandoned resumes",
                 "revocations reported", "max holds reached", "other losses", "drains",
                 "daemon kills", "daemon freezes", "losses of data", "partitions from the store",
                 "sessionless retries", "renewals", "policy reloads", "losses reported by daemons",
                 "attempts that travel together"});
  Explore(search, 25, events);
}

TEST(Search, Contention) {
  // clang-format off
  Explore(RunContention, 100, {
      "grants", "re-entries", "shared grants", "permits", "multi-key grants", "multi-key refusals",
      "releases", "renewals", "keys that moved to another daemon", "keys with several holders",
      "busy keys", "waits that timed out", "long waits", "deadlocks", "refusals of a mode",
      "requests given up", "other losses", "holds force-released",
      "holds of sessions that were closed", "sessions closed", "policy reloads", "denials",
      "quotas reached", "limits reached", "sessionless retries", "commands repeated on one stream",
      "daemon kills", "daemon freezes", "client freezes", "losses of data", "reclaims",
      "requests that the store refused", "attempts that travel together",
      "tries that share a refusal"});
  // clang-format on
}

TEST(Search, MovesWithAReconnectGrace) { ExploreMoves(kSearches[1], {}); }

TEST(Search, MovesOnDrain) { ExploreMoves(kSearches[2], {"holds detached"}); }

TEST(Search, MovesOfDefaultSessions) {
  ExploreMoves(kSearches[3], {"holds detached", "holds of broken direct streams",
                              "direct clients killed", "holds of clients killed while detached",
                              "breaks during a failover", "re-entries that are not repeated"});
}

TEST(Search, RedisMoves) {
  Explore(RunRedisMoves, 1,
          {"grants", "holds kept by a resume", "daemon kills", "losses of data", "evictions",
           "clock steps", "cut zones"});
}

TEST(Search, Outages) {
  Explore(RunOutages, 25,
          {"short silences", "episodes with one healthy daemon", "rolling restarts on a slow store",
           "proxies that shut down", "outages of the store", "restarts of all daemons",
           "restarts behind a backlog", "long freezes of all daemons", "holds kept by a resume",
           "sessions closed", "releases"});
}

TEST(Search, Balancing) {
  Explore(RunBalancing, 10,
          {"workers with a quota", "retries with other terms", "holds kept by a resume"});
}

uint64_t DigestOf(uint64_t seed, bool with_trace = false) {
  Coverage coverage;
  Scenario scenario(seed, &coverage, with_trace);
  kSearches[seed % std::size(kSearches)](scenario);
  return scenario.world.digest();
}

TEST(Replay, ASeedGivesOneRunInAnyOrderAndWithATrace) {
  constexpr uint64_t kSeeds = 40;
  std::vector<uint64_t> digests;
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) digests.push_back(DigestOf(seed));
  for (uint64_t seed = kSeeds; seed >= 1; --seed) {
    EXPECT_EQ(DigestOf(seed, /*with_trace=*/true), digests[seed - 1]) << "seed " << seed;
  }
}

TEST(ReplayDeathTest, ASeedGivesOneRunInAnyProcess) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");  // the other process starts afresh
  uint64_t digest = 0;
  for (uint64_t seed = 1; seed <= 40; ++seed) digest = digest * 31 + DigestOf(seed);
  EXPECT_EXIT(
      {
        std::cerr << "digest " << digest << ".";
        std::_Exit(0);
      },
      ::testing::ExitedWithCode(0), absl::StrCat("digest ", digest, "\\."));
}

}  // namespace
}  // namespace holdfast::sim
