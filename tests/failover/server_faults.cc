// SPDX-License-Identifier: Apache-2.0
//
// A scenario's faults of servers and of the network between them.
#include <algorithm>
#include <vector>

#include "src/store/redis/protocol/timing.h"
#include "tests/failover/scenario.h"

namespace holdfast::failover {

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

// The first daemon's `no_grace` is out of date when it first reaches one of the shards.
void Scenario::StartWithoutAShard() {
  world_.Count("start without a shard");
  Server& primary = servers_.PrimaryOf(AnyShard());
  servers_.Kill(primary);
  StartDaemon();
  world_.Run(absl::Seconds(1));
  const absl::Duration away = max_lease_ + world_.Millis(3000, 5000);
  daemons_.front()->process().Pause(away + world_.Millis(1, 500));
  servers_.Restart(primary, {});
  StartDaemon();
  world_.Run(away);
  daemons_.back()->Exit(/*cleanly=*/false);
  FlushServer(primary);
}

void Scenario::FlushServer(Server& primary) {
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
// come after the longest lease, except a failover.
void Scenario::StepClock() {
  world_.Count("clock step");
  if (in_cluster_ && world_.Chance(60)) world_.Run(kClusterSettling);
  if (world_.Chance(30)) AnyDaemon().Exit(/*cleanly=*/world_.Chance(50));
  if (world_.Chance(40)) Crash();
  world_.Run(world_.Millis(0, 1000));
  StepClockBy(world_.Millis(100, world_.Chance(70) ? 8000 : 3'600'000));
  if (world_.Chance(40)) Crash();
  world_.Run(max_lease_);
}

// Only the grace period protects the locks of a daemon that has died with the primary. Another one
// may reach the successor only after the step, or open its slots again.
void Scenario::StepClockInGrace() {
  world_.Count("clock step in a grace period");
  StartDaemon();
  world_.Run(world_.Millis(500, 2000));
  const size_t shard = AnyShard();
  LagAll(shard, absl::Milliseconds(1501));
  world_.Run(absl::Milliseconds(1500));
  daemons_.back()->Exit(/*cleanly=*/false);
  const absl::Duration until_step = world_.Millis(1200, 2000);
  if (world_.Chance(50)) daemons_.front()->process().Pause(until_step + world_.Millis(1, 500));
  Server& primary = servers_.PrimaryOf(shard);
  servers_.Kill(primary);
  PromoteAny(shard);
  RestartLater(primary);
  world_.Run(until_step);
  StepClockBy(world_.Millis(3000, world_.Chance(70) ? 12'000 : 3'600'000));
  if (world_.Chance(70)) daemons_.front()->process().BreakConnections(absl::ZeroDuration());
  world_.Run(max_lease_);
}

void Scenario::StepClockBy(absl::Duration step) {
  world_.Note("* the clock steps by ", absl::FormatDuration(step));
  world_.StepWallClock(step);
}

// As after a boot. The clock is corrected before any daemon connects, so only the uptime is wrong.
void Scenario::RestartWithSlowClock() {
  world_.Count("restart with a slow clock");
  StartDaemonThatKnowsNoSlot();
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

}  // namespace holdfast::failover
