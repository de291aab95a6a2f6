// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/scenario.h"

#include <algorithm>
#include <utility>

#include "tests/sim/policy.h"
#include "tests/sim/sessionless_client.h"

namespace holdfast::sim {
namespace {

// No scenario comes near it, unless it loops.
constexpr uint64_t kMaxSteps = 1'000'000;

}  // namespace

TableServer& Scenario::UseTable(TableServer::Kind kind) {
  auto server =
      std::make_unique<TableServer>(&world, kind, options.engine.max_lease, options.drift);
  table = server.get();
  if (kind == TableServer::Kind::kPlain) checker.CompareWith(table);
  UseBackend(std::move(server));
  return *table;
}

void Scenario::StartDaemons(int64_t addresses, Nanos store_delay) {
  fleet.Start(&options, backend_.get(), addresses, store_delay);
}

SessionClient& Scenario::AddSessionClient(const SessionStyle& style) {
  auto client =
      std::make_unique<SessionClient>(&world, &workload, &fleet, &checker, clients.size(), style);
  session_clients.push_back(client.get());
  clients.push_back(std::move(client));
  return *session_clients.back();
}

void Scenario::AddSessionlessClient() {
  clients.push_back(
      std::make_unique<SessionlessClient>(&world, &workload, &fleet, &checker, clients.size()));
}

void Scenario::RunFor(Nanos time) {
  const Nanos end = world.now() + time;
  while (ok() && world.Step(end)) {
    checker.AfterStep();
    if (world.steps() > kMaxSteps) checker.Fail("livelock");
  }
}

template <typename Condition>
bool Scenario::RunUntil(Nanos time, const Condition& is_met) {
  const Nanos end = world.now() + time;
  while (ok() && !is_met()) {
    if (world.now() >= end) return false;
    RunFor(time / 100);
  }
  return true;
}

void Scenario::LoseData() {
  checker.OnDataLost();
  backend_->LoseData();
}

void Scenario::RestrictPolicy(Nanos time) {
  Daemon* const daemon = fleet.At(fleet.AnyAddress());
  if (daemon == nullptr || options.engine.policy == nullptr) return;
  checker.Count("policy reloads");
  checker.AllowLosses(LossReason::kSessionClosed);
  daemon->SetPolicy(DrawRestrictivePolicy(&world, KeyAt(world.Between(0, workload.keys - 1))));
  world.After(time, [this, daemon] { daemon->SetPolicy(options.engine.policy); });
}

void Scenario::Call(size_t address, engine::Command command, Daemon::OnReply on_reply) {
  if (Daemon* const daemon = fleet.At(address)) {
    daemon->Call(operator_link_.Connect(&operator_), std::move(command), std::move(on_reply));
  }
}

void Scenario::Revoke() {
  const size_t address = fleet.AnyAddress();
  if (world.Chance(0.6)) {
    const KeyName key = KeyAt(world.Between(0, workload.keys - 1));
    world.Note("an operator force-releases ", key.key);
    checker.AllowLosses(LossReason::kForced);
    return Call(address, engine::ForceRelease{{}, key, "", false, ""}, [this](const auto& event) {
      const auto* const answer = ResultOf<engine::ForceAnswer>(event);
      if (answer != nullptr) checker.Count("holds force-released", answer->forced.holds);
    });
  }
  Call(address, engine::ListSessions{}, [this, address](const engine::Event& event) {
    const auto* const list = ResultOf<engine::SessionsAnswer>(event);
    if (list == nullptr || list->sessions.empty()) return;
    const SharedText& id = world.OneOf(list->sessions).session_id;
    world.Note("an operator closes session ", id);
    checker.AllowLosses(LossReason::kSessionClosed);
    Call(address, engine::CloseSession{{}, id}, [this](const auto& closed) {
      const auto* const answer = ResultOf<engine::CloseSessionAnswer>(closed);
      if (answer != nullptr) checker.Count("holds of sessions that were closed", answer->holds);
    });
  });
}

void Scenario::PartitionFromStore(size_t address, Nanos time) {
  Link& link = fleet.store_link(address);
  const Nanos timeout = std::max(ToNanos(options.engine.max_lease) / 5 + kSecond, 3 * kSecond);
  const Nanos silence = world.Chance(0.5) ? 0 : std::min(time, timeout);
  world.Note("address ", address, " loses its store for ms ", time / kMillisecond,
             ", silently for ", silence / kMillisecond);
  checker.Count("partitions from the store");
  if (silence > 0) link.Hold(time);
  if (silence < time) world.After(silence, [&link, rest = time - silence] { link.Cut(rest); });
}

void Scenario::Settle(Nanos time) {
  world.Note("the clients only release");
  for (const auto& client : clients) client->Settle();
  if (!RunUntil(time, [this] { return std::ranges::all_of(clients, &Client::idle); })) {
    checker.Fail("a client waits forever; ", Leftovers());
  }
  const auto holds_nothing = [](const Daemon& daemon) {
    return !daemon.process().alive() || daemon.engine().status().holds == 0;
  };
  if (!RunUntil(time, [&] { return std::ranges::all_of(fleet.daemons(), holds_nothing); })) {
    checker.Fail("a hold is renewed for nobody; ", Leftovers());
  }
}

void Scenario::Finish(Nanos time) {
  const bool noticed = world.Chance(0.5);
  for (const auto& client : clients) client->Exit(noticed);
  if (!RunUntil(time, [this] { return Leftovers().empty(); })) {
    checker.Fail("left at the end: ", Leftovers());
  }
  for (Daemon& daemon : fleet.daemons()) daemon.CheckLossCounters();
  if (checker.store() == nullptr) CheckAllKeysFree(time);
}

std::string Scenario::Leftovers() {
  std::string what;
  for (size_t address = 0; address < fleet.size(); ++address) {
    if (fleet.At(address) == nullptr) absl::StrAppend(&what, "address ", address, " is down; ");
  }
  for (const Daemon& daemon : fleet.daemons()) {
    const engine::EngineStatus status = daemon.engine().status();
    if (!daemon.process().alive() || status.sessions + status.holds + status.waiters == 0) continue;
    absl::StrAppend(&what, daemon.name(), " has ", status.sessions, " sessions, ", status.holds,
                    " holds and ", status.waiters, " waiters; ");
  }
  if (what.empty() && table != nullptr && table->CountLeftovers() > 0) {
    what = "keys or subscriptions in the store";
  }
  return what;
}

void Scenario::CheckAllKeysFree(Nanos time) {
  RunFor(2 * kSecond);  // until the last restrictive policy has ended
  const auto free_keys = std::make_shared<int64_t>(0);
  for (int64_t key = 0; key < workload.keys; ++key) {
    engine::Acquire request;
    request.name = KeyAt(key);
    // A versioned store may count an old lease again, and wait for dead daemons in the queue.
    request.wait = ToDuration(time);
    Call(fleet.AnyAddress(), request, [free_keys](const engine::Event& event) {
      if (ResultOf<engine::Grant>(event) != nullptr) ++*free_keys;
    });
  }
  if (!RunUntil(time, [&] { return *free_keys == workload.keys; })) {
    checker.Fail("a key stays locked");
  }
}

}  // namespace holdfast::sim
