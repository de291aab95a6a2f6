// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/fleet/scenario.h"
#include "tests/sim/fleet/lease_client.h"
#include "tests/sim/fleet/session_client.h"
#include "tests/sim/policy.h"

namespace holdfast::sim::fleet {
namespace {

constexpr Nanos kWorkTime = 8 * kSecond;
constexpr Nanos kCleanupTime = 12 * kSecond;
constexpr uint64_t kMaxSteps = 1'000'000;

enum class Profile { kHealthy, kMaintenance, kChaos };

Profile ProfileOf(uint64_t seed) {
  if (seed % 11 == 0) return Profile::kHealthy;
  return seed % 11 <= 4 ? Profile::kMaintenance : Profile::kChaos;
}

class Scenario {
 public:
  Scenario(uint64_t seed, Clients clients, Coverage* coverage, bool with_trace);
  Outcome Run();

 private:
  void StartNode();
  void RunUntil(Nanos end);
  void InjectFault();
  void InjectShortFault(SessionClient& client, Node& node);
  void InjectLongFault(SessionClient& client, Node& node);
  void BreakDuringFailover(SessionClient& client);
  void RestrictForAWhile(Node& node);
  void CheckAllKeysFree();

  World world_;
  const Profile profile_;
  const bool is_redlock_;
  const Clients kind_;
  Checker checker_;
  engine::EngineOptions options_;
  std::unique_ptr<Backend> backend_;
  Nodes nodes_;
  Workload workload_{&world_, &checker_, &nodes_};
  std::vector<std::unique_ptr<SessionClient>> clients_;
  std::optional<LeaseClient> lease_client_;
  int free_keys_ = 0;
};

Scenario::Scenario(uint64_t seed, Clients clients, Coverage* coverage, bool with_trace)
    : world_(seed, with_trace),
      profile_(ProfileOf(seed)),
      is_redlock_(seed % 4 == 0),
      kind_(clients),
      checker_(&world_, profile_ != Profile::kChaos, coverage) {
  workload_.longest_work = 3 * kSecond;
  if (profile_ == Profile::kHealthy) {
    workload_.leases = {absl::Milliseconds(200), absl::Seconds(5)};
    workload_.longest_work = 2 * kWorkTime;
  } else if (profile_ == Profile::kMaintenance) {
    workload_.leases = {absl::Seconds(3), absl::Seconds(4)};
  } else {
    workload_.leases = {absl::Milliseconds(700), absl::Seconds(2), absl::Seconds(4)};
    workload_.longest_restart = seed % 2 == 0 ? 100 * kMillisecond : 4 * kSecond;
  }
  options_.max_lease = workload_.leases.back();
  options_.drain_linger = absl::Seconds(1);
  options_.default_fifo = world_.Chance(0.3);
  if (seed % 3 == 0) options_.policy = std::make_shared<SimPolicy>();
  if (is_redlock_) {
    backend_ = MakeRedlockBackend(&world_, options_.max_lease);
  } else if (seed % 4 == 1) {
    backend_ = MakeVersionedBackend(&world_);
  } else {
    backend_ = MakeReplicatedBackend(&world_, options_.max_lease);
  }
  for (int64_t left = world_.Between(1, 3); left > 0; --left) StartNode();
  for (size_t i = 0; i < 2; ++i) {
    const bool as_asked = clients != Clients::kDetachable || i == 0 || world_.Chance(0.5);
    clients_.push_back(
        std::make_unique<SessionClient>(&workload_, i, as_asked ? clients : Clients::kWithGrace));
  }
  if (world_.Chance(0.5)) lease_client_.emplace(&workload_);
}

void Scenario::StartNode() {
  nodes_.push_back(
      std::make_unique<Node>(&world_, backend_.get(), &checker_, options_, nodes_.size()));
}

void Scenario::RunUntil(Nanos end) {
  while (checker_.violation().empty() && world_.Step(end)) {
    if (world_.steps() > kMaxSteps) checker_.Fail("livelock");
  }
}

Outcome Scenario::Run() {
  while (world_.now() < kWorkTime && checker_.violation().empty()) {
    RunUntil(world_.now() +
             (profile_ == Profile::kChaos ? world_.Millis(0, 500) : world_.Millis(700, 1000)));
    if (profile_ != Profile::kHealthy && checker_.violation().empty()) InjectFault();
  }
  workload_.running = false;
  for (const auto& client : clients_) client->Exit();
  RunUntil(world_.now() + kCleanupTime);
  for (const auto& node : nodes_) node->CheckIdle();
  CheckAllKeysFree();
  return {checker_.violation(), world_.digest(), world_.Story()};
}

void Scenario::InjectFault() {
  SessionClient& client = *world_.OneOf(clients_);
  Node& node = AnyServing(&world_, nodes_);
  if (profile_ == Profile::kChaos && options_.policy != nullptr && world_.Chance(0.3))
    RestrictForAWhile(node);
  const bool is_long = profile_ == Profile::kChaos && world_.Chance(0.55);
  is_long ? InjectLongFault(client, node) : InjectShortFault(client, node);
}

void Scenario::InjectShortFault(SessionClient& client, Node& node) {
  if (kind_ == Clients::kDefault && world_.Chance(0.3)) {
    return world_.Chance(0.3) ? client.Crash() : BreakDuringFailover(client);
  }
  // Detachable sessions move only on drain.
  switch (kind_ == Clients::kDetachable && world_.Chance(0.5) ? 3 : world_.Between(0, 5)) {
    case 0:
      return client.Move(world_.Millis(0, 100));
    case 1:
      return client.MoveAfterAbandonedAttempt(world_.Millis(0, 400));
    case 2: {
      const auto reason = world_.OneOf<LossReason>(
          {LossReason::kForced, LossReason::kSessionClosed, LossReason::kFeedMissed});
      client.MoveWhileRevoked(reason);
      if (reason == LossReason::kFeedMissed && profile_ != Profile::kChaos)
        RunUntil(world_.now() + kSecond);
      return;
    }
    case 3:
      checker_.Count("drains");
      StartNode();
      return node.Drain();
    case 4:
      checker_.Count("daemon kills");
      StartNode();
      return node.Kill();
    default:
      checker_.Count("losses of data");
      return backend_->LoseData();
  }
}

void Scenario::InjectLongFault(SessionClient& client, Node& node) {
  const Nanos time = world_.Millis(0, 2000);
  switch (world_.Between(0, 5)) {
    case 0:
      return client.Move(time);
    case 1:
      return client.Move(0, /*unnoticed=*/2 * time);
    case 2:
      return client.MoveAfterAbandonedAttempt(time);
    case 3:
      return client.StallStream(time);
    case 4:
      world_.Note(node.name(), " pauses for ms ", time / kMillisecond);
      return node.Pause(time);
    default:
      return backend_->DisturbNetwork();
  }
}

void Scenario::BreakDuringFailover(SessionClient& client) {
  if (client.node() == nullptr) return;
  checker_.Count("breaks during a failover");
  if (world_.Chance(0.5)) {
    StartNode();
    client.node()->Kill();
  } else {
    client.Move(world_.Millis(0, 20));
  }
  world_.After(world_.Millis(0, 30), [this] { backend_->LoseData(); });
}

void Scenario::RestrictForAWhile(Node& node) {
  checker_.Count("policy reloads");
  const KeyName key = KeyAt(static_cast<int>(world_.Between(0, kKeys - 1)));
  node.SetPolicy(DrawRestrictivePolicy(&world_, key));
  world_.After(world_.Millis(0, 2000), [this, &node] { node.SetPolicy(options_.policy); });
}

void Scenario::CheckAllKeysFree() {
  for (int key = 0; key < kKeys; ++key) {
    engine::Acquire request;
    request.name = KeyAt(key);
    // A versioned store may count an old lease again, and wait for dead daemons in the queue.
    request.wait = ToDuration(kCleanupTime);
    const auto on_event = [this](const engine::Event& event) {
      const auto* reply = std::get_if<engine::Reply>(&event.body);
      if (reply != nullptr && std::holds_alternative<engine::Grant>(reply->result)) ++free_keys_;
    };
    AnyServing(&world_, nodes_).Connect(on_event)->Send(request);
  }
  RunUntil(world_.now() + kCleanupTime);
  if (free_keys_ != kKeys) checker_.Fail("a key stays locked");
}

}  // namespace

Outcome RunScenario(uint64_t seed, Clients clients, Coverage* coverage, bool with_trace) {
  return Scenario(seed, clients, coverage, with_trace).Run();
}

}  // namespace holdfast::sim::fleet
