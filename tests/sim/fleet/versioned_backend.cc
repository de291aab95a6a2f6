// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/versioned_store.h"
#include "tests/sim/fleet/backend.h"
#include "tests/support/local_service.h"

namespace holdfast::sim::fleet {
namespace {

// Carries a LocalService's requests and answers over the simulated network.
class RecordConnection final : public testing::LocalService {
 public:
  RecordConnection(std::shared_ptr<testing::LocalRecords> records, World* world, Process* process)
      : LocalService(std::move(records), nullptr),
        world_(*world),
        process_(*process),
        requests_(world),
        responses_(world) {}

  void Disturb() {
    if (world_.Chance(0.3)) return process_.Run([this] { Reconnect(); });
    Pipe& pipe = world_.Chance(0.6) ? requests_ : responses_;
    pipe.Stall(world_.Millis(50, 1500));
  }

 private:
  void Reconnect() {
    if (!up()) return;
    ++socket_;
    Break(/*applied=*/false);
    world_.After(world_.Millis(5, 400), [this] { Mend(); });
  }

  void OnQueued(Queue queue) override {
    const auto arrive = [this, queue, socket = socket_] {
      if (socket == socket_) queue == Queue::kRequests ? CarryOutSome(1) : AnswerSome(1);
    };
    if (queue == Queue::kRequests) return requests_.Send(arrive);
    responses_.Send([this, arrive] { process_.Run(arrive); });
  }

  World& world_;
  Process& process_;
  Pipe requests_;
  Pipe responses_;
  uint64_t socket_ = 0;
};

class VersionedBackend final : public Backend {
 public:
  explicit VersionedBackend(World* world) : world_(world) {
    records_->revision = 1;
    records_->now = [world] { return BootTime() + ToDuration(world->now()); };
    // Any lower bound, as a real service's is.
    records_->known_age = [world](absl::Duration age) {
      return ToDuration(world->Chance(0.5) ? world->Between(0, ToNanos(age)) : 0);
    };
  }

  std::unique_ptr<Store> Connect(Process* process) override {
    auto connection = std::make_unique<RecordConnection>(records_, world_, process);
    connections_.push_back(connection.get());
    const auto random = [this] { return static_cast<uint64_t>(world_->Between(1, INT64_MAX)); };
    return MakeVersionedStore(
        {.service = std::move(connection), .clock = process, .random = random}, process->Alarms());
  }
  void DisturbNetwork() override { world_->OneOf(connections_)->Disturb(); }
  void LoseData() override {}

 private:
  World* const world_;
  const std::shared_ptr<testing::LocalRecords> records_ = std::make_shared<testing::LocalRecords>();
  std::vector<RecordConnection*> connections_;
};

}  // namespace

std::unique_ptr<Backend> MakeVersionedBackend(World* world) {
  return std::make_unique<VersionedBackend>(world);
}

}  // namespace holdfast::sim::fleet
