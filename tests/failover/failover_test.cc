// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <iostream>

#include "absl/strings/numbers.h"
#include "tests/failover/scenario.h"

namespace holdfast::failover {
namespace {

const char* Variable(const char* name) {
  return std::getenv(name);  // NOLINT(concurrency-mt-unsafe): there is one thread
}

uint64_t Setting(const char* name, uint64_t fallback) {
  uint64_t value = 0;
  return Variable(name) != nullptr && absl::SimpleAtoi(Variable(name), &value) ? value : fallback;
}

class Failover : public ::testing::Test {
 protected:
  std::string TranscriptOf(Topology topology, uint64_t seed) {
    World world(seed, /*with_transcript=*/true, &coverage_);
    Scenario(&world, topology).Run();
    return world.transcript();
  }

  // Runs `percent` of HOLDFAST_FAILOVER_SEEDS scenarios.
  void Search(Topology topology, uint64_t percent, Faults faults = Faults::kAll) {
    const std::string name = ::testing::UnitTest::GetInstance()->current_test_info()->name();
    const uint64_t replay = Setting("HOLDFAST_FAILOVER_SEED", 0);
    const uint64_t first = replay != 0 ? replay : Setting("HOLDFAST_FAILOVER_FIRST_SEED", 1);
    const uint64_t seeds =
        replay != 0 ? 1 : Setting("HOLDFAST_FAILOVER_SEEDS", 200) * percent / 100;
    const char* const folder = Variable("HOLDFAST_FAILOVER_TRANSCRIPTS");
    for (uint64_t seed = first, failures = 0; seed < first + seeds && failures < 8; ++seed) {
      World world(seed, replay != 0 || folder != nullptr, &coverage_);
      Scenario(&world, topology, faults).Run();
      if (replay != 0) std::cout << world.transcript();
      if (folder != nullptr) {
        std::ofstream(absl::StrCat(folder, "/", name, "-", seed)) << world.transcript();
      }
      if (world.violation().empty()) continue;
      ++failures;
      ADD_FAILURE() << world.violation() << "; replay with HOLDFAST_FAILOVER_SEED=" << seed
                    << " build/bin/tests/failover --gtest_filter=*" << name;
    }
    if (HasFailure() || seeds < 50) return;
    for (const char* event :
         {"reclaim", "end of grace", "early end of grace", "end by the roster"}) {
      EXPECT_GT(coverage_[event], 0) << event;
    }
    std::cout << seeds << " scenarios:";
    for (const auto& [event, count] : coverage_) std::cout << " " << event << " " << count << ";";
    std::cout << "\n";
  }

 private:
  Coverage coverage_;
};

TEST_F(Failover, MovingAddress) { Search(Topology::kAddress, 100); }
TEST_F(Failover, Restarts) { Search(Topology::kAddress, 100, Faults::kRestarts); }
TEST_F(Failover, LostReleases) { Search(Topology::kAddress, 50, Faults::kLostReleases); }
TEST_F(Failover, Sentinel) { Search(Topology::kSentinel, 100); }
TEST_F(Failover, Cluster) { Search(Topology::kCluster, 25); }

TEST(NoGrace, OutlastsTheRefusalsOfARestartedCluster) {
  Coverage coverage;
  World world(1, /*with_transcript=*/false, &coverage);
  Servers servers(&world, Topology::kCluster, 1);
  for (size_t shard = 0; shard < servers.shards(); ++shard) {
    servers.Kill(servers.PrimaryOf(shard));
    servers.Restart(servers.PrimaryOf(shard), {});
  }
  Checker checker(&world);
  const Daemon daemon(
      &world, &servers, &checker,
      {.name = "d1", .max_lease = absl::Seconds(60), .acquire_interval_ms = 200, .no_grace = true});
  world.Run(absl::Seconds(5));
  EXPECT_GT(checker.last_grant(), World::kStart);
}

TEST_F(Failover, ASeedReplays) {
  for (const Topology topology : {Topology::kSentinel, Topology::kCluster}) {
    for (uint64_t seed = 1; seed <= 3; ++seed) {
      EXPECT_TRUE(TranscriptOf(topology, seed) == TranscriptOf(topology, seed)) << seed;
    }
  }
}

}  // namespace
}  // namespace holdfast::failover
