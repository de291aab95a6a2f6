// SPDX-License-Identifier: Apache-2.0
#include "tests/failover/scenario.h"

#include <algorithm>
#include <memory>
#include <vector>

#include "src/store/redis/protocol/hash_slot.h"
#include "src/store/redis/protocol/key_layout.h"
#include "src/store/redis/protocol/known_records.h"
#include "src/store/redis/protocol/timing.h"
#include "tests/failover/daemon.h"

namespace holdfast::failover {
namespace {

// A cluster's grace periods end early only if its slots have been stable for this long.
constexpr absl::Duration kClusterSettling = absl::Seconds(19);
// For a reconnect, a heartbeat, and the next acquire of a daemon that is seldom used.
constexpr absl::Duration kRecoverySlack = absl::Seconds(6);

class Scenario {
 public:
  Scenario(World* world, Topology topology, Faults faults)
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
  void Flush();
  void Evict();
  void DeleteRegistry();
  void ClearSlowly();
  void StepClock();
  void RestartWithSlowClock();
  void Stall();
  void LagReplica();
  void RestartReplica();
  void FlushScripts() { servers_.PrimaryOf(AnyShard()).scripts.clear(); }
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

void Scenario::Run() {
  for (size_t i = only_restarts_ && world_.Chance(15) ? 1 : 2 + world_.Below(2); i > 0; --i)
    StartDaemon();
  world_.Run(world_.Millis(2000, 6000));
  if (!only_restarts_ && world_.Chance(15)) StepClock();
  if (in_cluster_ && world_.Chance(20)) RestartWithSlowClock();
  if (max_lease_ == redis::kLeastKnownLease && has_sentinels_) {
    // With a shorter lease, a wait or the allowance for gossip outlasts every promise.
    world_.Chance(50) ? CutOffNewDaemon() : CutForLong();
  } else if (max_lease_ == redis::kLeastKnownLease && world_.Chance(50)) {
    world_.Run(max_lease_);  // a hold's second renewal is its first fast one
    Evict();
    world_.Run(max_lease_);
  }
  if (in_cluster_ && world_.Chance(60)) world_.Run(kClusterSettling);
  for (size_t i = only_restarts_ ? 1 + world_.Below(2) : 2 + world_.Below(4); i > 0; --i) {
    for (size_t shard = 0; shard < servers_.shards(); ++shard) {
      Server& primary = servers_.PrimaryOf(shard);
      if (world_.Chance(50)) primary.snapshot = primary.data;
    }
    loses_releases_ ? LoseReleases() : InjectFault();
    world_.Run(world_.Millis(0, world_.Chance(50) ? 500 : 5000));
  }
  world_.Run(max_lease_);
  Heal();
  // Otherwise a store that grants nothing would pass.
  const BootTime healed = world_.Now();
  const auto is_stuck = [&](const auto& daemon) {
    return daemon->running() && daemon->last_served() < healed;
  };
  const auto has_recovered = [&] {
    return checker_.last_grant() >= healed && std::ranges::none_of(daemons_, is_stuck);
  };
  while (world_.violation().empty() && !has_recovered() &&
         world_.Now() < healed + max_lease_ + kRecoverySlack)
    world_.Run(absl::Milliseconds(500));
  if (!has_recovered()) world_.Fail("a daemon grants nothing after the last fault");
}

void Scenario::InjectFault() {
  const size_t cluster_only = in_cluster_ ? 1 : 0;
  const size_t replicated = replicas_ > 0 ? 1 : 0;
  const Fault faults[] = {
      {"crash", 10, &Scenario::Crash},
      {"second failover", 6, &Scenario::CrashTwice},
      {"failover", 5, &Scenario::Failover},
      {"successor restart", 8 * cluster_only, &Scenario::RestartSuccessor},
      {"failback", 6, &Scenario::Failback},
      {"cut zone", has_sentinels_ ? 16U : 0U, &Scenario::CutZone},
      {"restart", 3, &Scenario::Restart},
      {"restart at once", 2, &Scenario::RestartQuickly},
      {"restart with a new daemon", only_restarts_ ? 30U : 5U, &Scenario::RestartWithNewDaemon},
      {"restart after an exit", 4, &Scenario::RestartAfterExit},
      {"restart between jobs", only_restarts_ ? 2 : 40 * (1 - replicated),
       &Scenario::RestartBetweenJobs},
      {"flush", 1, &Scenario::Flush},
      {"eviction", 6, &Scenario::Evict},
      {"deleted registry", 5 * replicated, &Scenario::DeleteRegistry},
      {"slow clear", in_cluster_ || has_sentinels_ ? 0U : 6U, &Scenario::ClearSlowly},
      {"stall", 2, &Scenario::Stall},
      {"lag", 5 * replicated, &Scenario::LagReplica},
      {"replica restart", 2 * replicated, &Scenario::RestartReplica},
      {"script flush", 1, &Scenario::FlushScripts},
      {"slot migration", 12 * cluster_only, &Scenario::MigrateSlot},
      {"slot reassignment", 6 * cluster_only, &Scenario::ReassignSlots},
      {"daemon start", 6, &Scenario::StartDaemon},
      {"daemon exit", 5, &Scenario::StopDaemon},
      {"daemon exit in a failover", 3, &Scenario::StopDaemonInFailover},
      {"return after silence", in_cluster_ ? 0 : 8 * replicated, &Scenario::ReturnAfterSilence},
      {"daemon pause", 3, &Scenario::PauseDaemon},
      {"abandoned locks", 2, &Scenario::AbandonLocks},
      {"late replies", 3, &Scenario::DelayReplies},
      {"late commands", 2, &Scenario::DelayCommands},
      {"broken connections", 3, &Scenario::BreakConnections},
  };
  std::vector<const Fault*> weighted;
  for (const Fault& fault : faults) weighted.insert(weighted.end(), fault.weight, &fault);
  if (only_restarts_)
    std::erase_if(weighted, [](const Fault* fault) {
      return !std::string_view(fault->name).starts_with("restart ");
    });
  const Fault& fault = *world_.Pick(weighted);
  world_.Note("* fault: ", fault.name);
  world_.Count(fault.name);
  (this->*fault.inject)();
}

void Scenario::Heal() {
  for (size_t shard = 0; shard < servers_.shards(); ++shard) {
    std::vector<Server*> all = servers_.OthersOf(shard);
    all.push_back(&servers_.PrimaryOf(shard));
    for (Server* server : all) {
      if (!server->running && !removed_shards_.contains(shard)) servers_.Restart(*server, {});
    }
  }
  StartDaemon();
}

// ---- Servers

// Often the same one again, so that faults meet.
size_t Scenario::AnyShard() {
  while (removed_shards_.contains(last_shard_) || world_.Chance(40)) {
    last_shard_ = world_.Below(servers_.shards());
  }
  return last_shard_;
}

void Scenario::LagAll(size_t shard, absl::Duration span) {
  for (Server* replica : servers_.OthersOf(shard)) servers_.Lag(*replica, span);
}

void Scenario::PromoteAny(size_t shard) {
  std::vector<Server*> candidates = servers_.OthersOf(shard);
  std::erase_if(candidates, [](Server* server) { return !server->running || !server->follows; });
  if (!candidates.empty()) servers_.Promote(*world_.Pick(candidates));
}

// Empty, from an older snapshot, or with all of its data.
void Scenario::RestartLater(Server& server) {
  world_.After(world_.Millis(10, 6000), [this, &server, run_id = server.run_id] {
    if (server.running || server.run_id != run_id || removed_shards_.contains(server.shard)) return;
    const Keyspace choices[] = {Keyspace(), server.snapshot, server.data};
    servers_.Restart(server, world_.Pick(choices));
  });
}

// The primary dies with writes that no replica has.
void Scenario::Crash() {
  const size_t shard = AnyShard();
  const absl::Duration unreplicated = world_.Millis(0, 1500);
  LagAll(shard, unreplicated + absl::Milliseconds(1));
  world_.Run(unreplicated);
  Server& primary = servers_.PrimaryOf(shard);
  servers_.Kill(primary);
  world_.Run(world_.Millis(0, 800));
  PromoteAny(shard);
  RestartLater(primary);
}

// The successor dies too, maybe before the other replica has any of its data.
void Scenario::CrashTwice() {
  Crash();
  const size_t shard = last_shard_;
  const absl::Duration tenure = world_.Millis(0, 2500);
  if (world_.Chance(70)) LagAll(shard, tenure + absl::Milliseconds(1));
  world_.Run(tenure);
  Server& successor = servers_.PrimaryOf(shard);
  servers_.Kill(successor);
  PromoteAny(shard);
  RestartLater(successor);
}

void Scenario::Failover() {
  const size_t shard = AnyShard();
  if (world_.Chance(50)) {
    const absl::Duration unreplicated = world_.Millis(0, 1500);
    LagAll(shard, unreplicated + absl::Milliseconds(1));
    world_.Run(unreplicated);
  }
  PromoteAny(shard);
}

// Before any daemon has connected to it. The restart removes the traces of its promotion.
void Scenario::RestartSuccessor() {
  const size_t shard = AnyShard();
  const absl::Duration unreplicated = world_.Millis(1000, 3000);
  LagAll(shard, unreplicated + absl::Milliseconds(1));
  world_.Run(unreplicated);
  PromoteAny(shard);
  Server& successor = servers_.PrimaryOf(shard);
  servers_.Kill(successor);
  servers_.Restart(successor, successor.data);
}

// To the former primary, often before it was made a replica. A cluster promotes only replicas.
void Scenario::Failback() {
  const size_t shard = AnyShard();
  Server& former = servers_.PrimaryOf(shard);
  PromoteAny(shard);
  const absl::Duration away = world_.Millis(100, 3000);
  if (world_.Chance(50)) servers_.Lag(former, away + absl::Milliseconds(1));
  world_.Run(away);
  const bool eligible = former.running && (!in_cluster_ || former.follows != nullptr);
  if (eligible && &former != &servers_.PrimaryOf(shard)) servers_.Promote(former);
}

// The primary lives on after it has been replaced.
void Scenario::CutZone() {
  Server& successor = *world_.Pick(servers_.OthersOf(0));
  if (!successor.linked || successor.follows != &servers_.PrimaryOf(0)) return;
  servers_.Cut(successor);
  world_.Run(world_.Millis(0, world_.Chance(70) ? 300 : 4000));
  servers_.Promote(successor);
  Daemon& left = AnyDaemon();
  if (Daemon& chosen = AnyDaemon(); &chosen != &left) left.MoveSessionsTo(chosen);
  for (size_t i = 1 + world_.Below(4); i > 0; --i) {
    world_.Run(world_.Millis(0, 5000));
    if (world_.Chance(25)) world_.Chance(50) ? StartDaemon() : StopDaemon();
    if (world_.Chance(25)) world_.Chance(50) ? PauseDaemon() : BreakConnections();
  }
  servers_.Join();
}

// It starts while the primary is still confirmed. Neither the successor nor another daemon learns
// of it.
void Scenario::CutOffNewDaemon() {
  Server& successor = *world_.Pick(servers_.OthersOf(0));
  if (!successor.linked || successor.follows != &servers_.PrimaryOf(0)) return;
  const absl::Duration alone = max_lease_ - world_.Millis(1200, 2400);
  servers_.Lag(successor, max_lease_);
  for (const auto& daemon : daemons_) {
    if (daemon->running()) daemon->process().BreakConnections(alone);
  }
  StartDaemon();
  world_.Run(alone);
  servers_.Cut(successor);
  for (const auto& daemon : daemons_) {
    servers_.PutInZone(daemon->process().name(), /*of_successor=*/daemon != daemons_.back());
  }
  servers_.Promote(successor);
  world_.Run(max_lease_);
  servers_.Join();
}

// The successor grants again, while the old zone's sentinel makes its primary look confirmed.
void Scenario::CutForLong() {
  const Server& former = servers_.PrimaryOf(0);
  Server& successor = *world_.Pick(servers_.OthersOf(0));
  if (!successor.linked || successor.follows != &former) return;
  world_.Count("long cut");
  servers_.Cut(successor);
  servers_.Promote(successor);
  if (replicas_ > 1) {
    servers_.ResetSentinelsBeside(former);
    StartDaemon();
    servers_.PutInZone(daemons_.back()->process().name(), /*of_successor=*/false);
  }
  world_.Run(max_lease_ + world_.Millis(3000, 6000));
  servers_.DeliverHeldHellos();
  world_.Run(world_.Millis(500, 2000));
  servers_.Join();
}

// The replicas see a daemon fall silent. It then restores its locks on the restarted primary, which
// no other daemon reaches, and both die. So silence does not prove that the data has all its
// leases.
void Scenario::ReturnAfterSilence() {
  Daemon& silent = AnyDaemon();
  const absl::Duration silence = redis::PauseAfter(max_lease_) + world_.Millis(300, 1000);
  silent.process().BreakConnections(silence);
  world_.Run(silence);
  const absl::Duration alone = world_.Millis(800, 1500);
  LagAll(0, alone + absl::Milliseconds(1));
  for (const auto& daemon : daemons_) {
    if (daemon->running() && daemon.get() != &silent) daemon->process().BreakConnections(alone);
  }
  RestartQuickly();
  world_.Run(alone);
  silent.Exit(/*cleanly=*/false);
  Server& primary = servers_.PrimaryOf(0);
  servers_.Kill(primary);
  PromoteAny(0);
  RestartLater(primary);
}

void Scenario::Restart() {
  Server& primary = servers_.PrimaryOf(AnyShard());
  servers_.Kill(primary);
  RestartLater(primary);
}

// No daemon sees the restart, as with the sidecars of scheduled jobs.
void Scenario::RestartBetweenJobs() {
  for (const auto& daemon : daemons_) daemon->Exit(/*cleanly=*/world_.Chance(50));
  Restart();
  world_.Run(world_.Millis(0, 10'000));
  StartDaemon();
}

void Scenario::RestartQuickly() {
  Server& primary = servers_.PrimaryOf(AnyShard());
  servers_.Kill(primary);
  const Keyspace choices[] = {Keyspace(), primary.snapshot, primary.data};
  servers_.Restart(primary, world_.Pick(choices));
}

// Some of the others have not heard of it, and sessions may have resumed there.
void Scenario::RestartWithNewDaemon() {
  Daemon& previous = AnyDaemon();
  const absl::Duration life =
      world_.Chance(70) ? world_.Millis(500, 2000) : max_lease_ + world_.Millis(0, 1500);
  // A lock that is lost in a long cut rules out an early end.
  if (life >= max_lease_) DrainAll();
  const size_t cut_percent = world_.Chance(60) ? 100 : 60;
  for (const auto& daemon : daemons_) {
    if (daemon->running() && world_.Chance(cut_percent)) daemon->process().BreakConnections(life);
  }
  StartDaemon();
  Daemon& added = *daemons_.back();
  if (previous.running() && world_.Chance(50)) previous.MoveSessionsTo(added);
  world_.Run(life);
  added.Exit(/*cleanly=*/false);
  RestartQuickly();
  for (const auto& daemon : daemons_) daemon->Undrain();
  world_.Run(world_.Millis(0, 4000));
}

void Scenario::DrainAll() {
  for (const auto& daemon : daemons_) daemon->Drain();
  world_.Run(absl::Milliseconds(200));
}

void Scenario::RestartAfterExit() {
  StartDaemon();
  Daemon& daemon = AnyDaemon();
  if (world_.Chance(50)) daemon.Drain();
  world_.Run(world_.Millis(100, 1500));
  daemon.Exit(/*cleanly=*/true);
  world_.Run(world_.Millis(0, 1000));
  RestartQuickly();
}

// Sessions move, and release their locks at a daemon that then stops. Their first daemon restores
// those locks.
void Scenario::LoseReleases() {
  Daemon& previous = AnyDaemon();
  StartDaemon();
  Daemon& added = *daemons_.back();
  added.Drain();
  world_.Run(absl::Milliseconds(500));
  previous.MoveSessionsTo(added);
  added.Drain();
  world_.Run(world_.Millis(100, 300));
  added.Exit(/*cleanly=*/true);
  world_.Run(world_.Millis(50, 300));
  RestartQuickly();
  world_.Run(absl::Seconds(1));
  added.SendOwnersTo(AnyDaemon());
  world_.Run(absl::Seconds(2));
}

void Scenario::Flush() {
  Server& primary = servers_.PrimaryOf(AnyShard());
  primary.data = {};
  ++primary.calls["flushall"];
  servers_.OnWrite(primary);
}

// A renewal during a migration cannot reach the ledger, so those slots are spared.
void Scenario::Evict() {
  servers_.Evict(AnyShard(), ever_migrated_);
  if (world_.Chance(40)) Crash();
}

// The replicas get the others' new entries, but not that of a daemon that dies with the primary.
void Scenario::DeleteRegistry() {
  const size_t shard = AnyShard();
  Server& primary = servers_.PrimaryOf(shard);
  Daemon& daemon = AnyDaemon();
  const absl::Duration late = world_.Millis(500, 1200);
  daemon.process().DelayCommands(late);
  primary.data.RemoveIf(
      [](const std::string& key, bool) { return key.starts_with("holdfast:#daemons"); });
  servers_.OnWrite(primary);
  world_.Run(late - absl::Milliseconds(10));
  LagAll(shard, absl::Seconds(1));
  world_.Run(world_.Millis(100, 900));
  daemon.Exit(/*cleanly=*/false);
  servers_.Kill(primary);
  PromoteAny(shard);
  RestartLater(primary);
}

// The state goes first, and the records once the roster may have ended the grace period.
void Scenario::ClearSlowly() {
  Server& primary = servers_.PrimaryOf(0);
  primary.data.RemoveIf([](const std::string& key, bool) { return key == "holdfast:#state"; });
  servers_.OnWrite(primary);
  world_.Run(world_.Millis(1000, 2000));
  servers_.Evict(0, {});
}

// Only daemons that have seen the clock before can allow for a step. So the scenario's other faults
// come after the longest lease, except a failover outside a cluster.
void Scenario::StepClock() {
  world_.Count("clock step");
  if (!in_cluster_ && world_.Chance(30)) AnyDaemon().Exit(/*cleanly=*/world_.Chance(50));
  if (!in_cluster_ && world_.Chance(40)) Crash();
  world_.Run(world_.Millis(0, 1000));
  const absl::Duration step = world_.Millis(100, world_.Chance(70) ? 8000 : 3'600'000);
  world_.Note("* the clock steps by ", absl::FormatDuration(step));
  world_.StepWallClock(step);
  if (!in_cluster_ && world_.Chance(40)) Crash();
  world_.Run(max_lease_);
}

// As after a boot. The clock is corrected before any daemon connects, so only the uptime is wrong.
void Scenario::RestartWithSlowClock() {
  world_.Count("restart with a slow clock");
  // A daemon that has used a slot would miss its marker, and begin a grace period for that reason.
  for (const auto& daemon : daemons_) daemon->process().Pause(world_.Millis(2000, 4000));
  StartDaemon();
  world_.Run(world_.Millis(100, 200));
  Server& primary = servers_.PrimaryOf(AnyShard());
  servers_.Kill(primary);
  servers_.Restart(primary, {});
  primary.started_micros -= absl::ToInt64Microseconds(world_.Millis(3000, 60'000));
  world_.Run(max_lease_);
}

void Scenario::Stall() {
  Server& primary = servers_.PrimaryOf(AnyShard());
  primary.stalled_until = std::max(primary.stalled_until, world_.Now() + world_.Millis(100, 7000));
}

void Scenario::LagReplica() {
  servers_.Lag(*world_.Pick(servers_.OthersOf(AnyShard())), world_.Millis(500, 12'000));
}

void Scenario::RestartReplica() {
  Server& replica = *world_.Pick(servers_.OthersOf(AnyShard()));
  servers_.Kill(replica);
  RestartLater(replica);
}

// ---- Slots

int Scenario::AnySlot() {
  const auto& in_use = checker_.InUse();
  if (in_use.empty()) return static_cast<int>(world_.Below(redis::kHashSlots));
  return redis::KeyLayout("holdfast:", 0, "any").SlotOf(world_.Pick(in_use)->acquire.hold.name);
}

void Scenario::MigrateSlot() {
  const size_t target = AnyShard();
  for (size_t i = 1 + world_.Below(4); i > 0; --i) {
    const int slot = AnySlot();
    ever_migrated_.insert(slot);
    if (migrating_.insert(slot).second) StepMigration(slot, target);
  }
}

// One command of the migration. After a failover on either side, the operator begins again.
void Scenario::StepMigration(int slot, size_t target_shard) {
  const size_t source_shard = servers_.OwnerOf(slot);
  if (source_shard == target_shard || source_shard == Servers::kNoShard) return;
  Server& source = servers_.PrimaryOf(source_shard);
  Server& target = servers_.PrimaryOf(target_shard);
  const std::vector<std::string> keys = source.data.KeysOf(slot);
  absl::Duration pause = world_.Millis(1, world_.Chance(80) ? 10 : 1500);
  if (!source.running || !target.running) {
    pause = absl::Seconds(2);
  } else if (source.migrating[slot] != &target || !target.importing.contains(slot)) {
    world_.Note("* slot ", slot, " begins to move from ", source.host, " to ", target.host);
    source.migrating[slot] = &target;
    target.importing[slot] = &source;
    for (Server* server : {&source, &target}) ++server->calls["cluster|setslot"];
  } else if (!keys.empty()) {
    source.data.MoveTo(world_.Pick(keys), &target.data);
    ++source.calls["migrate"];
    for (Server* server : {&source, &target}) servers_.OnWrite(*server);
  } else {
    world_.Note("* slot ", slot, " has moved");
    source.migrating.erase(slot);
    target.importing.erase(slot);
    for (Server* server : {&source, &target}) ++server->calls["cluster|setslot"];
    servers_.OwnerOf(slot) = target_shard;
    migrating_.erase(slot);
    return;
  }
  world_.After(pause, [=, this] { StepMigration(slot, target_shard); });
}

// A whole shard is lost, and another one gets its slots without their data (FORGET and ADDSLOTS).
void Scenario::ReassignSlots() {
  if (!removed_shards_.empty() || !migrating_.empty()) return;
  const size_t lost = AnyShard();
  removed_shards_.insert(lost);
  servers_.Kill(servers_.PrimaryOf(lost));
  for (Server* replica : servers_.OthersOf(lost)) servers_.Kill(*replica);
  // Then no daemon may be left that has used one of the lost slots.
  if (world_.Chance(50)) {
    AnyDaemon().Exit(/*cleanly=*/false);
    StartDaemon();
  }
  const auto assign = [this](size_t from, size_t to) {
    for (int slot = 0; slot < redis::kHashSlots; ++slot) {
      if (servers_.OwnerOf(slot) == from) servers_.OwnerOf(slot) = to;
    }
  };
  world_.Run(world_.Millis(0, 1500));
  assign(lost, Servers::kNoShard);
  world_.Run(world_.Millis(0, 500));
  const size_t heir = AnyShard();
  world_.Note("* ", servers_.PrimaryOf(heir).host, " gets the lost slots");
  assign(Servers::kNoShard, heir);
  ++servers_.PrimaryOf(heir).calls["cluster|addslotsrange"];
}

// ---- Daemons

Daemon& Scenario::AnyDaemon() {
  if (std::ranges::none_of(daemons_, &Daemon::running)) StartDaemon();
  while (true) {
    Daemon& daemon = *daemons_[world_.Below(daemons_.size())];
    if (daemon.running()) return daemon;
  }
}

// Some daemons are seldom used.
void Scenario::StartDaemon() {
  const bool seldom = daemons_.size() < 3 && world_.Chance(25);
  daemons_.push_back(
      std::make_unique<Daemon>(&world_, &servers_, &checker_,
                               Daemon::Options{.name = absl::StrCat("d", daemons_.size() + 1),
                                               .max_lease = max_lease_,
                                               .acked_replicas = acked_replicas_,
                                               .acquire_interval_ms = seldom ? 3000U : 200U,
                                               .sessionless_percent = sessionless_percent_,
                                               .semaphore_percent = semaphore_percent_,
                                               .short_leases = has_sentinels_ || replicas_ == 0,
                                               .minimum_holds = minimum_holds_,
                                               .uses_roster = !world_.Chance(3)}));
}

void Scenario::StopDaemon() {
  AnyDaemon().Exit(/*cleanly=*/world_.Chance(50));
  if (world_.Chance(50)) StartDaemon();
}

void Scenario::StopDaemonInFailover() {
  Daemon& daemon = AnyDaemon();
  daemon.ExitAfterLoss(world_.Millis(0, 200));
  Crash();
  if (world_.Chance(50)) daemon.AbandonLocks();
}

}  // namespace

void RunScenario(World& world, Topology topology, Faults faults) {
  Scenario(&world, topology, faults).Run();
}

}  // namespace holdfast::failover
