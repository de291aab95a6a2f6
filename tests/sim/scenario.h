// SPDX-License-Identifier: Apache-2.0
//
// One seeded run: daemons on a store, their clients, and faults. A search sets up a scenario, lets
// it run while it injects faults, and ends it with Finish().
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/session_client.h"

namespace holdfast::sim {

class Scenario {
 public:
  // `with_trace`: World::Story() has the last events, which is slow.
  Scenario(uint64_t seed, Coverage* coverage, bool with_trace)
      : seed(seed), world(seed, with_trace), checker(&world, coverage) {}

  // ---- Setting up, in this order, after `options` and `workload`.
  TableServer& UseTable(TableServer::Kind kind);
  void UseBackend(std::unique_ptr<Backend> backend) { backend_ = std::move(backend); }
  void StartDaemons(int64_t addresses, Nanos store_delay = 2 * kMillisecond);
  SessionClient& AddSessionClient(const SessionStyle& style);
  void AddSessionlessClient();

  // Returns early at the first violation.
  void RunFor(Nanos time);
  bool ok() const { return checker.violation().empty(); }

  // ---- Faults that several searches use. Each allows the losses that it can cause.
  void LoseData();
  // One daemon gets a restrictive policy for a while. Each has its own file, so they disagree.
  void RestrictPolicy(Nanos time);
  // An operator force-releases a key, but never immediately, or closes a session.
  void Revoke();
  // A link to the store is cut, or is silent until the daemon's response timeout and then cut.
  void PartitionFromStore(size_t address, Nanos time);

  // The clients only release from now on. Within `time`, each wait must end, however long it may
  // be. Within as much again, each key must be free although the clients still live.
  void Settle(Nanos time);
  // The clients exit. Within `time` no daemon may have a session, hold or waiter, a table must be
  // empty, and each key must be free.
  void Finish(Nanos time);

  const uint64_t seed;
  World world;
  Checker checker;
  DaemonOptions options;
  Workload workload;

 private:
  // Before the daemons, which use it until they are destroyed.
  std::unique_ptr<Backend> backend_;

 public:
  TableServer* table = nullptr;  // null: another backend
  Fleet fleet{&world, &checker};
  std::vector<std::unique_ptr<Client>> clients;
  std::vector<SessionClient*> session_clients;

 private:
  template <typename Condition>
  bool RunUntil(Nanos time, const Condition& is_met);
  // A call by the operator, at any address that has a daemon.
  void Call(size_t address, engine::Command command, Daemon::OnReply on_reply);
  void CheckAllKeysFree(Nanos time);
  std::string Leftovers();

  Process operator_{&world, 0, [] {}};
  ClientLink operator_link_{&world, 2 * kMillisecond};
};

// The searches. Each file says what its scenarios do.
void RunContention(Scenario& scenario);
void RunMoves(Scenario& scenario, SessionStyle::Kind kind);
void RunRedisMoves(Scenario& scenario);
void RunOutages(Scenario& scenario);
void RunBalancing(Scenario& scenario);

}  // namespace holdfast::sim
