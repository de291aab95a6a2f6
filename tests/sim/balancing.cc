// SPDX-License-Identifier: Apache-2.0
//
// Healthy daemons with default settings behind a load balancer: sessions move, and each sessionless
// call goes to any daemon. Nobody may notice that there are several:
//  * No key stays free while a client waits for it.
//  * A worker with one lock at a time stays within a small quota.
//  * A retry with other terms never gets the first attempt's grant.
#include <array>

#include "tests/sim/policy.h"
#include "tests/sim/scenario.h"

namespace holdfast::sim {
namespace {

// A key can be reserved twice for a waiter that has just moved.
constexpr Nanos kLongestIdle = 2 * kSecond;

bool IsFree(TableServer& store, const KeyName& key) {
  const table::KeyRecord* const record = store.table().Find(key);
  return record == nullptr || record->holds.empty();
}

void RunWorkerWithQuota(Scenario& s) {
  s.checker.Count("workers with a quota");
  auto policy = std::make_shared<SimPolicy>();
  policy->quotas.holds = 2;
  s.options.engine.policy = policy;
  s.workload.longest_work = 100 * kMillisecond;
  s.StartDaemons(2);
  s.AddSessionlessClient();
  s.RunFor(15 * kSecond);
}

void RunMovingClients(Scenario& s) {
  s.workload.keys = s.world.Between(1, 2);
  s.workload.longest_work = 2 * kSecond;
  s.workload.retries_with_other_terms = s.world.Chance(0.3);
  s.options.engine.default_fifo = s.world.Chance(0.5);
  s.StartDaemons(s.world.Between(2, 3));
  for (int i = 0; i < 3; ++i) s.AddSessionClient({.direct = s.world.Chance(0.3) ? 1.0 : 0.0});
  if (s.world.Chance(0.6)) s.AddSessionlessClient();
  std::array<Nanos, kMaxKeys> held_at{};
  while (s.ok() && s.world.now() < 15 * kSecond) {
    s.RunFor(50 * kMillisecond);
    if (s.world.Chance(0.03)) s.world.OneOf(s.session_clients)->Move(0);
    for (int key = 0; key < s.workload.keys; ++key) {
      if (!IsFree(*s.table, KeyAt(key))) held_at.at(key) = s.world.now();
      const Nanos then = s.world.now() - kLongestIdle;
      for (const SessionClient* client : s.session_clients) {
        if (held_at.at(key) >= then || !client->WaitsFor(KeyAt(key), then)) continue;
        s.checker.Fail(client->name(), " still waits for k", key, ", which is free");
      }
    }
  }
}

}  // namespace

void RunBalancing(Scenario& scenario) {
  scenario.checker.set_strict(true);
  scenario.workload.leases = {limits::kDefaultLease};
  scenario.workload.longest_wait = 20 * kSecond;
  scenario.workload.revocable = false;
  scenario.UseTable(TableServer::Kind::kPlain);
  scenario.seed % 4 == 0 ? RunWorkerWithQuota(scenario) : RunMovingClients(scenario);
  scenario.Settle(90 * kSecond);
  scenario.Finish(90 * kSecond);
}

}  // namespace holdfast::sim
