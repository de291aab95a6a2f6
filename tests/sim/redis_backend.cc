// SPDX-License-Identifier: Apache-2.0
//
// Runs the simulated Redis servers of tests/failover in this simulator's time, and connects the
// real Redis store to them over its links.
#include "tests/sim/redis_backend.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "src/store/redis/factory.h"

namespace holdfast::sim {

// A daemon's event loop, and the way that all its connections take.
class RedisBackend::Client final : public failover::Process, private Socket {
 public:
  Client(RedisBackend* backend, const std::string& name, sim::Process* process, Link* link)
      : failover::Process(
            &backend->redis_world_, name,
            [backend, link, name](const std::string& host, const auto& peer) {
              if (link->refuses_for() == 0) backend->servers_.Accept(name, host, peer);
            },
            [] {}),
        Socket(link),
        process_(*process) {}

 private:
  void Break() override { BreakConnections(absl::ZeroDuration()); }
  void Run(const std::function<void()>& event) override { process_.Run(event); }
  void ToServer(const std::function<void()>& event) override { requests().Send(event); }
  void FromServer(const std::function<void()>& event) override { responses().Send(event); }

  sim::Process& process_;
};

RedisBackend::RedisBackend(World* world, Checker* checker, failover::Topology topology,
                           absl::Duration max_lease)
    : world_(*world),
      max_lease_(max_lease),
      redis_world_(world, checker, &unused_coverage_),
      servers_(&redis_world_, topology, static_cast<size_t>(world->Between(1, 2))) {}

RedisBackend::~RedisBackend() = default;

std::unique_ptr<Store> RedisBackend::Connect(const std::string& daemon, Process* process,
                                             Link* link) {
  RedisStoreOptions options;
  options.url = servers_.Url();
  options.max_lease = max_lease_;
  options.random = [this] { return redis_world_.Random(); };
  options.clock = process;
  options.log = [this, daemon](auto, absl::string_view text) { world_.Note(daemon, " ", text); };
  clients_.push_back(std::make_unique<Client>(this, daemon, process, link));
  return MakeRedisStore(std::move(options), clients_.back()->loop()).value();
}

void RedisBackend::CutZone(Nanos time) {
  failover::Server& successor = *world_.OneOf(servers_.OthersOf(0));
  world_.Note("the primary's zone is cut off for ms ", time / kMillisecond);
  is_cut_ = true;
  servers_.Cut(successor);
  servers_.Promote(successor);
  world_.After(time, [this] {
    is_cut_ = false;
    servers_.Join();
  });
}

void RedisBackend::LoseData() {
  if (is_cut_) return;
  const size_t shard = redis_world_.Below(servers_.shards());
  failover::Server& primary = servers_.PrimaryOf(shard);
  std::vector<failover::Server*> replicas = servers_.OthersOf(shard);
  std::erase_if(replicas, [](const auto* server) { return !server->linked; });
  servers_.Kill(primary);
  const bool fails_over = !replicas.empty() && world_.Chance(0.85);
  world_.Note(primary.host, fails_over ? " fails over" : " restarts empty");
  if (fails_over) servers_.Promote(*world_.OneOf(replicas));
  servers_.Restart(primary, {});
}

void RedisBackend::LagReplicas(Nanos time) {
  for (size_t shard = 0; shard < servers_.shards(); ++shard) {
    for (failover::Server* replica : servers_.OthersOf(shard)) {
      servers_.Lag(*replica, ToDuration(time));
    }
  }
}

void RedisBackend::Evict() {
  world_.Note("Redis evicts keys");
  for (size_t shard = 0; shard < servers_.shards(); ++shard) servers_.Evict(shard, {});
}

void RedisBackend::StepClock(Nanos by) {
  world_.Note("Redis's clock steps by ms ", by / kMillisecond);
  redis_world_.StepWallClock(ToDuration(by));
}

}  // namespace holdfast::sim
