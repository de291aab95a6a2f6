// SPDX-License-Identifier: Apache-2.0
//
// Steady clients move between daemons: resumes, drains, revocations on the way, and failovers that
// lose writes. The seed chooses the store and one of three profiles:
//  * healthy: no faults, and very different leases in one session;
//  * maintenance: one short fault at a time, which must cost no lock;
//  * chaos: overlapping faults of any length, which may cost locks but never safety.
// RunRedisMoves has the last profile on the real Redis store, which also evicts keys, steps its
// clock, and keeps a replaced primary.
#include "tests/sim/policy.h"
#include "tests/sim/redis_backend.h"
#include "tests/sim/scenario.h"

namespace holdfast::sim {
namespace {

class Moves {
 public:
  Moves(Scenario& scenario, SessionStyle::Kind kind, bool on_redis)
      : s_(scenario),
        world_(scenario.world),
        kind_(kind),
        on_redis_(on_redis),
        is_healthy_(!on_redis && scenario.seed % 11 == 0),
        is_chaos_(on_redis || scenario.seed % 11 > 4) {}
  void Run();

 private:
  using Kind = SessionStyle::Kind;
  static constexpr Nanos kWorkTime = 8 * kSecond;
  static constexpr Nanos kCleanupTime = 12 * kSecond;

  void SetUp();
  SessionStyle DrawStyle(Kind kind);
  void InjectShortFault(SessionClient& client, size_t address);
  void InjectLongFault(SessionClient& client, size_t address);
  void BreakDuringFailover(SessionClient& client);
  void StepRedisClock();
  void CutRedisZone();
  void InjectRedisFault();

  Scenario& s_;
  World& world_;
  const Kind kind_;
  const bool on_redis_;
  const bool is_healthy_;
  const bool is_chaos_;
  const bool cuts_zone_ = on_redis_ && s_.seed % 3 == 1;
  RedisBackend* redis_ = nullptr;
};

SessionStyle Moves::DrawStyle(Kind kind) {
  SessionStyle style{.kind = kind, .ttl = absl::Seconds(2), .fragile = !is_healthy_};
  style.old_version = kind != Kind::kDefault && world_.Chance(0.6);
  style.longest_restart = !is_chaos_         ? 50 * kMillisecond
                          : s_.seed % 2 == 0 ? 100 * kMillisecond
                                             : 4 * kSecond;
  if (kind == Kind::kDefault && world_.Chance(0.6)) {
    if (world_.Chance(0.2)) style.ttl = absl::ZeroDuration();
    style.direct = style.ttl == absl::ZeroDuration() ? 1 : 0.8;
  }
  return style;
}

void Moves::SetUp() {
  Workload& workload = s_.workload;
  workload.longest_work = is_healthy_ ? 2 * kWorkTime : cuts_zone_ ? kWorkTime : 3 * kSecond;
  if (is_healthy_) {
    workload.leases = {absl::Milliseconds(200), absl::Seconds(5)};
  } else if (is_chaos_) {
    workload.leases = {absl::Milliseconds(700), absl::Seconds(2), absl::Seconds(4)};
  } else {
    workload.leases = {absl::Seconds(3), absl::Seconds(4)};
  }
  const bool is_redlock = !on_redis_ && s_.seed % 4 == 0;
  if (s_.seed % 5 == 0) {  // a key's requests travel together
    workload.keys = 1;
    workload.burst = 4;
    workload.longest_wait = 500 * kMillisecond;
    workload.longest_work = 500 * kMillisecond;
    workload.usual_mode = world_.OneOf<Mode>(
        {Mode::kExclusive, Mode::kShared, is_redlock ? Mode::kShared : Mode::kPermit});
  }
  if (cuts_zone_) workload.keys = 1;
  s_.checker.set_strict(!is_chaos_);
  engine::EngineOptions& options = s_.options.engine;
  options.max_lease = options.default_lease = workload.leases.back();
  options.drain_linger = absl::Seconds(1);
  options.default_fifo = world_.Chance(0.3);
  if (s_.seed % 3 == 0) options.policy = std::make_shared<SimPolicy>();
  s_.options.tiny_window = workload.burst == 1;
  s_.options.partial_stalls = s_.seed % 14 == 0;
  if (on_redis_) {
    using failover::Topology;
    // Daemons then stay on the replaced primary for longer than a session's ttl.
    if (cuts_zone_) options.max_lease *= 2;
    const auto topology =
        cuts_zone_
            ? Topology::kSentinel
            : world_.OneOf<Topology>({Topology::kAddress, Topology::kSentinel, Topology::kCluster});
    auto backend =
        std::make_unique<RedisBackend>(&world_, &s_.checker, topology, options.max_lease);
    redis_ = backend.get();
    s_.UseBackend(std::move(backend));
  } else if (is_redlock) {
    s_.UseBackend(MakeRedlockBackend(&world_, options.max_lease));
  } else if (s_.seed % 4 == 1) {
    s_.UseBackend(MakeVersionedBackend(&world_));
  } else {
    s_.UseTable(TableServer::Kind::kReplicated);
  }
  s_.StartDaemons(world_.Between(cuts_zone_ ? 3 : 1, 3));
  s_.AddSessionClient(DrawStyle(kind_));
  const bool mixed = kind_ == Kind::kDetachable && world_.Chance(0.5);
  s_.AddSessionClient(DrawStyle(mixed ? Kind::kWithGrace : kind_));
  if (world_.Chance(0.5) || cuts_zone_) s_.AddSessionlessClient();
}

void Moves::InjectShortFault(SessionClient& client, size_t address) {
  if (kind_ == Kind::kDefault && world_.Chance(0.3)) {
    return world_.Chance(0.3) ? client.Crash() : BreakDuringFailover(client);
  }
  // Detachable sessions move only on drain.
  switch (kind_ == Kind::kDetachable && world_.Chance(0.5) ? 3 : world_.Between(0, 5)) {
    case 0:
      return client.Move(world_.Millis(0, 100));
    case 1:
      return client.MoveAfterAbandonedAttempt(world_.Millis(0, 400));
    case 2: {
      const auto reason = world_.OneOf<LossReason>(
          {LossReason::kForced, LossReason::kSessionClosed, LossReason::kFeedMissed});
      client.MoveWhileRevoked(reason);
      if (reason == LossReason::kFeedMissed && !is_chaos_) s_.RunFor(kSecond);
      return;
    }
    case 3:
      if (Daemon* const daemon = s_.fleet.Vacate(address, 0)) {
        daemon->Drain(absl::Seconds(1), /*exit_delay=*/3 * kSecond);
      }
      return;
    case 4:
      return s_.fleet.Crash(address, 0);
    default:
      return s_.LoseData();
  }
}

void Moves::InjectLongFault(SessionClient& client, size_t address) {
  const Nanos time = world_.Millis(0, 2000);
  ClientLink& link = client.link(client.address().value_or(address));
  const int64_t dice = world_.Between(0, 11);
  world_.Note("fault ", dice, " for ms ", time / kMillisecond, " of ", client.name(),
              " or address ", address);
  switch (dice) {
    case 0:
      return client.Move(world_.Chance(0.3) ? 2 * time : time);
    case 1:
      return client.Move(world_.Chance(0.5) ? 2 * time : 0, /*unnoticed=*/2 * time);
    case 2:
      return client.MoveAfterAbandonedAttempt(time);
    case 3:
      if (Connection* const connection = client.connection()) {
        (world_.Chance(0.5) ? connection->requests() : connection->responses()).Stall(time);
      }
      return;
    case 4:
      // A direct connection has no network that could drop its data.
      return client.style().direct > 0 || world_.Chance(0.5) ? link.Hold(time) : link.DropAll(time);
    case 5:
      return world_.Chance(0.5) ? link.Cut(time) : link.Slow(time / 4, time);
    case 6:
      return world_.Chance(0.5) ? link.GoAway(time) : client.Freeze(time);
    case 7:
    case 8:
      if (Daemon* const daemon = s_.fleet.At(address)) daemon->Freeze(time);
      return;
    case 9:
      return world_.Chance(0.5) ? s_.PartitionFromStore(address, time)
                                : s_.fleet.store_link(address).Slow(time / 4, time);
    default:
      return s_.fleet.store_link(address).Disturb();
  }
}

void Moves::BreakDuringFailover(SessionClient& client) {
  const std::optional<size_t> address = client.address();
  if (!address.has_value()) return;
  s_.checker.Count("breaks during a failover");
  world_.Chance(0.5) ? s_.fleet.Crash(*address, 0) : client.Move(world_.Millis(0, 20));
  world_.After(world_.Millis(0, 30), [this] { s_.LoseData(); });
}

// A daemon that starts after the step cannot know of it, so the other faults come later.
void Moves::StepRedisClock() {
  s_.RunFor(world_.Millis(1000, 3000));
  s_.checker.Count("clock steps");
  s_.checker.OnDataLost();
  redis_->StepClock(world_.Millis(100, world_.Chance(0.7) ? 5000 : 3'600'000));
  s_.RunFor(ToNanos(s_.options.engine.max_lease));
}

// Clients move between the zones.
void Moves::CutRedisZone() {
  s_.checker.Count("cut zones");
  s_.checker.OnDataLost();
  redis_->CutZone(world_.Millis(3000, 11'000));
  s_.RunFor(world_.Millis(0, 800));
  for (const auto& client : s_.session_clients) {
    if (world_.Chance(0.6)) client->Move(world_.Millis(0, 100));
  }
  s_.RunFor(3 * kSecond);
}

void Moves::InjectRedisFault() {
  if (world_.Chance(0.7)) return redis_->LagReplicas(world_.Millis(0, 2000));
  s_.checker.Count("evictions");
  s_.checker.OnDataLost();
  redis_->Evict();
}

void Moves::Run() {
  SetUp();
  // Otherwise the first fault mostly starts a full grace period, before anything is held.
  if (on_redis_) world_.Chance(0.3) ? StepRedisClock() : s_.RunFor(2 * kSecond);
  if (cuts_zone_) CutRedisZone();
  const Nanos end = world_.now() + kWorkTime;
  while (world_.now() < end && s_.ok()) {
    s_.RunFor(is_chaos_ ? world_.Millis(0, 500) : world_.Millis(700, 1000));
    if (is_healthy_) continue;
    if (on_redis_ && world_.Chance(0.3)) InjectRedisFault();
    if (on_redis_ && world_.Chance(0.5)) continue;
    SessionClient& client = *world_.OneOf(s_.session_clients);
    const size_t address = s_.fleet.AnyAddress();
    if (is_chaos_ && world_.Chance(0.3)) s_.RestrictPolicy(world_.Millis(0, 2000));
    is_chaos_&& world_.Chance(0.55) ? InjectLongFault(client, address)
                                    : InjectShortFault(client, address);
  }
  if (world_.Chance(0.5)) s_.Settle(kCleanupTime);
  s_.Finish(kCleanupTime);
}

}  // namespace

void RunMoves(Scenario& scenario, SessionStyle::Kind kind) {
  Moves(scenario, kind, /*on_redis=*/false).Run();
}

void RunRedisMoves(Scenario& scenario) {
  using Kind = SessionStyle::Kind;
  const auto kind =
      scenario.world.OneOf<Kind>({Kind::kDefault, Kind::kDetachable, Kind::kWithGrace});
  Moves(scenario, kind, /*on_redis=*/true).Run();
}

}  // namespace holdfast::sim
