// SPDX-License-Identifier: Apache-2.0
#include "tests/failover/scenario.h"

#include <algorithm>
#include <memory>
#include <vector>

#include "src/store/redis/protocol/known_records.h"

namespace holdfast::failover {
namespace {

// For a reconnect, a heartbeat, and the next acquire of a daemon that is seldom used.
constexpr absl::Duration kRecoverySlack = absl::Seconds(6);

}  // namespace

void Scenario::Run() {
  if (in_cluster_ && world_.Chance(15)) StartWithoutAShard();
  for (size_t i = only_restarts_ && world_.Chance(15) ? 1 : 2 + world_.Below(2); i > 0; --i)
    StartDaemon();
  world_.Run(world_.Millis(2000, 6000));
  if (!only_restarts_ && world_.Chance(15)) StepClock();
  if (!only_restarts_ && replicas_ > 0 && world_.Chance(in_cluster_ ? 40 : 10)) StepClockInGrace();
  if (in_cluster_ && world_.Chance(20)) RestartWithSlowClock();
  if (in_cluster_ && world_.Chance(30)) AddShardThatLosesData();
  if (in_cluster_ && world_.Chance(15)) RollBackNewShard();
  if (in_cluster_ && world_.Chance(15)) HideFlush();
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
                                               .uses_roster = !world_.Chance(3),
                                               .no_grace = daemons_.empty() && world_.Chance(50)}));
}

// The others pause, because they would miss a slot's marker, and begin a grace period for that.
void Scenario::StartDaemonThatKnowsNoSlot() {
  for (const auto& daemon : daemons_) daemon->process().Pause(world_.Millis(2000, 4000));
  StartDaemon();
  world_.Run(world_.Millis(100, 200));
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

}  // namespace holdfast::failover
