// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>
#include <cstdlib>
#include <iostream>
#include "absl/strings/numbers.h"
#include "tests/sim/fleet/scenario.h"

namespace holdfast::sim::fleet {
namespace {

constexpr uint64_t kDefaultSeeds = 5000;
constexpr int kMaxReported = 12;

uint64_t Setting(const char* variable, uint64_t fallback) {
  const char* const text = std::getenv(variable);  // NOLINT(concurrency-mt-unsafe): one thread
  uint64_t value = 0;
  return text != nullptr && absl::SimpleAtoi(text, &value) ? value : fallback;
}

void Search(Clients clients) {
  Coverage coverage;
  if (const uint64_t seed = Setting("HOLDFAST_SIM_SEED", 0); seed != 0) {
    const Outcome outcome = RunScenario(seed, clients, &coverage, /*with_trace=*/true);
    EXPECT_EQ(outcome.violation, "") << outcome.trace;
    return;
  }
  const uint64_t first = Setting("HOLDFAST_SIM_FIRST_SEED", 1);
  const uint64_t seeds = Setting("HOLDFAST_SIM_SEEDS", kDefaultSeeds);
  int failures = 0;
  for (uint64_t seed = first; seed < first + seeds && failures < kMaxReported; ++seed) {
    const Outcome outcome = RunScenario(seed, clients, &coverage);
    if (outcome.violation.empty()) continue;
    ++failures;
    ADD_FAILURE() << outcome.violation << "; replay with HOLDFAST_SIM_SEED=" << seed;
  }
  if (::testing::Test::HasFailure() || seeds < 1000) return;
  for (const char* event :
       {"grants", "re-entries", "holds kept by a resume", "abandoned resumes",
        "revocations reported", "max holds reached", "other losses", "drains", "daemon kills",
        "losses of data", "sessionless retries", "sessionless renewals", "policy reloads"}) {
    EXPECT_GT(coverage[event], 0) << event;
    std::cout << event << ": " << coverage[event] << "\n";
  }
  for (const char* event : {"holds of broken direct streams", "direct clients killed",
                            "holds of clients killed while detached", "breaks during a failover",
                            "re-entries that are not repeated"}) {
    EXPECT_EQ(coverage[event] > 0, clients == Clients::kDefault) << event;
  }
  EXPECT_EQ(coverage["holds detached"] > 0, clients != Clients::kWithGrace);
  std::cout << "holds detached: " << coverage["holds detached"] << "\n";
}

TEST(Fleet, KeepsItsPromisesWhileHoldsMove) { Search(Clients::kWithGrace); }

TEST(Fleet, KeepsItsPromisesWhileSessionsMoveOnDrain) { Search(Clients::kDetachable); }

TEST(Fleet, KeepsItsPromisesWhileDefaultSessionsBreak) { Search(Clients::kDefault); }

TEST(Fleet, ASeedReplaysTheSameRun) {
  Coverage coverage;
  for (uint64_t seed = 1; seed <= 44; ++seed) {
    const auto clients = static_cast<Clients>(seed % 5 % 3);
    EXPECT_EQ(RunScenario(seed, clients, &coverage).digest,
              RunScenario(seed, clients, &coverage, true).digest)
        << seed;
  }
}

}  // namespace

}  // namespace holdfast::sim::fleet
