// SPDX-License-Identifier: Apache-2.0
//
// The real Redis store and its Lua scripts, on simulated servers with replicas.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/failover/servers.h"
#include "tests/sim/backend.h"
#include "tests/sim/checker.h"

namespace holdfast::sim {

class RedisBackend final : public Backend {
 public:
  // It outlives the stores that it connects.
  RedisBackend(World* world, Checker* checker, failover::Topology topology,
               absl::Duration max_lease);
  ~RedisBackend() override;

  std::unique_ptr<Store> Connect(const std::string& daemon, Process* process, Link* link) override;
  void LoseData() override;
  // With Sentinel, before any other fault of a server: the primary is replaced, and lives on.
  void CutZone(Nanos time);
  void LagReplicas(Nanos time);
  // As Servers::Evict, on each shard.
  void Evict();
  void StepClock(Nanos by);

 private:
  class Client;
  class RedisWorld final : public failover::World {
   public:
    RedisWorld(sim::World* world, Checker* checker, failover::Coverage* coverage)
        : failover::World(static_cast<uint64_t>(world->Between(1, INT64_MAX)),
                          /*with_transcript=*/false, coverage),
          world_(*world),
          checker_(*checker) {}

    BootTime Now() const override { return BootTime::FromNanos(kStart.nanos() + world_.now()); }
    void At(BootTime time, std::function<void()> event) override {
      world_.After(time.nanos() - Now().nanos(), std::move(event));
    }
    void Fail(const std::string& violation) override { checker_.Fail(violation); }

   private:
    sim::World& world_;
    Checker& checker_;
  };

  World& world_;
  const absl::Duration max_lease_;
  failover::Coverage unused_coverage_;
  RedisWorld redis_world_;
  failover::Servers servers_;
  std::vector<std::unique_ptr<Client>> clients_;
  bool is_cut_ = false;
};

}  // namespace holdfast::sim
