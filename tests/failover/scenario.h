// SPDX-License-Identifier: Apache-2.0
//
// One scenario of the search: daemons under load, and a random sequence of faults. No fault waits
// for recovery from the one before.
#pragma once

#include <memory>
#include <set>
#include <vector>

#include "tests/failover/daemon.h"
#include "tests/failover/servers.h"
#include "tests/failover/world.h"

namespace holdfast::failover {

// kRestarts: a lone server restarts once or twice, so that rosters often decide.
// kLostReleases: the same, after releases that no daemon repeats.
enum class Faults { kAll, kRestarts, kLostReleases };

// A cluster's grace periods end early only if its slots have been stable for this long.
constexpr absl::Duration kClusterSettling = absl::Seconds(19);

class Scenario {
 public:
  Scenario(World* world, Topology topology, Faults faults = Faults::kAll)
      : world_(*world),
        only_restarts_(faults != Faults::kAll),
        loses_releases_(faults == Faults::kLostReleases),
        in_cluster_(topology == Topology::kCluster),
        has_sentinels_(topology == Topology::kSentinel),
        replicas_(topology == Topology::kAddress && world_.Chance(only_restarts_ ? 100 : 10)
                      ? 0
                      : 1 + world_.Below(2)),
        servers_(world, topology, replicas_),
        checker_(world) {}

  // The result is world->violation().
  void Run();

 private:
  struct Fault {
    const char* name;
    size_t weight;
    void (Scenario::*inject)();
  };

  void InjectFault();
  void Heal();
  Daemon& AnyDaemon();
  size_t AnyShard();
  // Of a key that is in use, if there is one.
  int AnySlot();
  void LagAll(size_t shard, absl::Duration span);
  void PromoteAny(size_t shard);
  void RestartLater(Server& server);
  void StartDaemonThatKnowsNoSlot();
  void FlushServer(Server& primary);
  void StepClockBy(absl::Duration step);
  // Moves a shard's slots at once, except that many. Returns those.
  std::vector<int> MoveSlots(size_t from, size_t to, size_t except);
  void BeginMigration(int slot, size_t target_shard);
  void StepMigration(int slot, size_t target_shard);

  void Crash();
  void CrashTwice();
  void Failover();
  void RestartSuccessor();
  void Failback();
  void CutZone();
  void CutOffNewDaemon();
  void CutForLong();
  void ReturnAfterSilence();
  void Restart();
  void RestartBetweenJobs();
  void RestartQuickly();
  void RestartWithNewDaemon();
  void RestartAfterExit();
  void LoseReleases();
  void StartWithoutAShard();
  void Flush() { FlushServer(servers_.PrimaryOf(AnyShard())); }
  void Evict();
  void DeleteRegistry();
  void ClearSlowly();
  void StepClock();
  void StepClockInGrace();
  void RestartWithSlowClock();
  void Stall();
  void LagReplica();
  void RestartReplica();
  void FlushScripts() { servers_.PrimaryOf(AnyShard()).scripts.clear(); }
  void AddShardThatLosesData();
  void RollBackNewShard();
  void HideFlush();
  void MigrateSlot();
  void ReassignSlots();
  void DrainAll();
  void StartDaemon();
  void StopDaemon();
  void StopDaemonInFailover();
  void PauseDaemon() { AnyDaemon().process().Pause(world_.Millis(100, 9000)); }
  void AbandonLocks() { AnyDaemon().AbandonLocks(); }
  void DelayReplies() { AnyDaemon().process().DelayReplies(world_.Millis(100, 5000)); }
  void DelayCommands() { AnyDaemon().process().DelayCommands(world_.Millis(100, 5000)); }
  void BreakConnections() { AnyDaemon().process().BreakConnections(world_.Millis(0, 8000)); }

  World& world_;
  const bool only_restarts_;
  const bool loses_releases_;
  const bool in_cluster_;
  const bool has_sentinels_;
  const size_t replicas_;
  // Only a long lease is renewed on the fast path.
  const absl::Duration max_lease_ =
      absl::Seconds(!in_cluster_ && !only_restarts_ && world_.Chance(20) ? 10 : 6);
  Servers servers_;
  Checker checker_;
  const size_t acked_replicas_ = replicas_ > 0 && world_.Chance(10) ? 1 : 0;
  const size_t sessionless_percent_ = world_.Chance(50) ? 30 : 0;
  const size_t semaphore_percent_ = world_.Chance(30) ? 100 : 20;
  const bool minimum_holds_ = replicas_ == 0 && world_.Chance(40);  // a failover can lose one
  std::vector<std::unique_ptr<Daemon>> daemons_;
  std::set<size_t> removed_shards_;
  std::set<int> migrating_;
  std::set<int> ever_migrated_;
  size_t last_shard_ = 0;
};

}  // namespace holdfast::failover
