// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/redlock.h"
#include "tests/sim/fleet/backend.h"
#include "tests/sim/fleet/table_server.h"

namespace holdfast::sim::fleet {
namespace {

class ReplicatedBackend final : public Backend {
 public:
  ReplicatedBackend(World* world, absl::Duration max_lease)
      : world_(world), server_(world, max_lease) {
    Replicate();
  }

  std::unique_ptr<Store> Connect(Process* process) override { return server_.Connect(process); }
  void DisturbNetwork() override { server_.DisturbNetwork(); }
  void LoseData() override { world_->Chance(0.25) ? server_.Restart() : server_.Promote(); }

 private:
  void Replicate() {
    server_.Replicate();
    world_->After(world_->Millis(100, 3000), [this] { Replicate(); });
  }

  World* const world_;
  TableServer server_;
};

class RedlockBackend final : public Backend {
 public:
  RedlockBackend(World* world, absl::Duration max_lease) : world_(world), max_lease_(max_lease) {
    for (size_t i = 0; i < kMinRedlockServers; ++i) {
      servers_.push_back(std::make_unique<TableServer>(world, max_lease));
    }
  }

  std::unique_ptr<Store> Connect(Process* process) override {
    std::vector<std::unique_ptr<Store>> members;
    members.reserve(servers_.size());
    for (const auto& server : servers_) members.push_back(server->Connect(process));
    const auto random = [this] { return static_cast<uint64_t>(world_->Between(1, INT64_MAX)); };
    return std::make_unique<redlock::Redlock>(RedlockOptions{max_lease_, random, process},
                                              std::move(members), process->Alarms());
  }
  void DisturbNetwork() override { world_->OneOf(servers_)->DisturbNetwork(); }
  void LoseData() override { world_->OneOf(servers_)->Restart(); }

 private:
  World* const world_;
  const absl::Duration max_lease_;
  std::vector<std::unique_ptr<TableServer>> servers_;
};

}  // namespace

std::unique_ptr<Backend> MakeReplicatedBackend(World* world, absl::Duration max_lease) {
  return std::make_unique<ReplicatedBackend>(world, max_lease);
}

std::unique_ptr<Backend> MakeRedlockBackend(World* world, absl::Duration max_lease) {
  return std::make_unique<RedlockBackend>(world, max_lease);
}

}  // namespace holdfast::sim::fleet
