// SPDX-License-Identifier: Apache-2.0
//
// What it costs to keep many keys, and whether pairs cost more beside them.
#include <algorithm>
#include <csignal>
#include <cstdio>

#include "absl/strings/str_cat.h"
#include "src/base/clock.h"
#include "tests/bench/held_keys.h"
#include "tests/bench/pairs.h"
#include "tests/bench/plan.h"
#include "tests/bench/redis_floor.h"
#include "tests/bench/renewals.h"

namespace holdfast::bench {
namespace {

constexpr double kDaemonCores = 0.2;
constexpr double kRedisCores = 0.25;
constexpr double kLateMs = 1000;
constexpr double kBytes = 400;
constexpr double kCostRatio = 1.3;
constexpr int kFewKeys = 1000;
constexpr absl::string_view kFieldOfEach = "#t";  // src/store/redis/protocol/key_layout.h
constexpr int kInFlight = 64;
constexpr int kMostHolds = 10'000'000;  // that a daemon can be told

// Seconds of CPU, or cores.
struct Cpu {
  double daemon = 0;
  double redis = 0;
  double both() const { return daemon + redis; }
};

Cpu CpuOf(const DaemonOnRedis& servers) {
  return {servers.daemon->CpuSeconds(), CpuSeconds(*servers.redis)};
}

// A daemon, its Redis, and clients that hold keys there and do nothing else.
struct Holding {
  DaemonOnRedis servers;
  HeldKeys keys;
  double held = 0;
  double bytes_per_key = 0;
  Cpu cores;  // while nobody does anything

  ~Holding() { servers.daemon.reset(); }  // a million releases would take long

  absl::Status Begin(const Plan& plan, const char* name, int count) {
    // Each connection has a share of what is left.
    const int limit = std::max(4 * count, 1'000'000);
    absl::StatusOr<DaemonOnRedis> started = plan.servers().FreshOnRedis(
        name, {absl::StrCat("--max-holds=", std::min(limit, kMostHolds))});
    if (!started.ok()) return started.status();
    servers = *std::move(started);
    const double before = servers.daemon->ResidentKb();
    absl::Status status = keys.Take(servers.daemon->unix_address(), count, plan.sizes().held_lease);
    if (!status.ok()) return status;
    held = keys.admitted();
    bytes_per_key = (servers.daemon->ResidentKb() - before) * 1024 / held;
    return absl::OkStatus();
  }

  // Redis' CPU for a renewal that looks at nothing but whether the lock is there. The daemon stands
  // still meanwhile, and is late afterwards.
  absl::StatusOr<double> PlainRenewalSeconds(absl::Duration lease) const {
    const auto name_of = [this](int index) { return keys.NameInRedis(index); };
    kill(servers.daemon->pid(), SIGSTOP);
    const double before = CpuSeconds(*servers.redis);
    const absl::Status status = RenewPlainly({servers.redis->socket_path(), 0}, keys.admitted(),
                                             name_of, kFieldOfEach, lease);
    const double spent = CpuSeconds(*servers.redis) - before;
    kill(servers.daemon->pid(), SIGCONT);
    if (!status.ok()) return status;
    return spent / held;
  }

  // CPU for a pair, without what the held keys cost meanwhile.
  absl::StatusOr<double> MicrosPerPair(absl::Duration span) const {
    const MachineClock clock;
    const BootTime begin = clock.Now();
    const Cpu before = CpuOf(servers);
    const auto pairs = StreamPairs(servers.daemon->unix_address(), kInFlight, span);
    if (!pairs.ok()) return pairs.status();
    const double seconds = absl::ToDoubleSeconds(clock.Now() - begin);
    return (CpuOf(servers).both() - before.both() - cores.both() * seconds) / pairs->count * 1e6;
  }
};

}  // namespace

void AddHeld(Plan& plan) {
  const int count = plan.sizes().held_grants;
  if (!plan.Wants("held") || count == 0) return;
  const auto add = [&](const char* id, const std::string& name, const char* unit,
                       double bound) -> Figure& {
    return plan.Add({.id = id,
                     .name = name,
                     .unit = unit,
                     .wanted = Figure::Wanted::kValueAtMost,
                     .bound = bound});
  };
  Figure& admitted = plan.Add(
      {.id = "held_admitted", .name = absl::StrCat("held keys, admitted of ", count), .unit = ""});
  Figure& daemon = add("held_daemon_cpu", "  the daemon's cores, a million", "", kDaemonCores);
  Figure& redis = add("held_redis_cpu", "  Redis' cores, a million", "", kRedisCores);
  redis.floor_name = "plain renewals of the same keys";
  Figure& late = add("held_lateness", "  renewals later than due, p99", "ms", kLateMs);
  Figure& memory = add("held_memory", "  the daemon's memory for a key", "B", kBytes);
  Figure& cost = plan.Add({.id = "held_cost",
                           .name = "  CPU for a pair beside them",
                           .unit = "us",
                           .floor_name = "CPU for a pair beside 1,000 held keys",
                           .wanted = Figure::Wanted::kRatioAtMost,
                           .bound = kCostRatio});
  plan.Afterwards([&plan, count, &admitted, &daemon, &redis, &late, &memory,
                   &cost](int rounds) -> absl::Status {
    std::fprintf(stderr, "%d held keys\n", count);
    Holding few;
    Holding many;
    absl::Status status = few.Begin(plan, "few-keys", kFewKeys);
    if (status.ok()) status = many.Begin(plan, "many-keys", count);
    if (!status.ok()) return status;

    // In a third of the lease each is renewed once. The first time some are late for the taking.
    const absl::Duration lease = plan.sizes().held_lease;
    const RedisPlace place = {many.servers.redis->socket_path(), 0};
    auto lateness = RenewalLateness(place, many.keys, lease, lease / 3);
    if (!lateness.ok()) return lateness.status();
    const MachineClock clock;
    const BootTime begin = clock.Now();
    const Cpu before = CpuOf(many.servers);
    lateness = RenewalLateness(place, many.keys, lease, lease / 3);
    if (!lateness.ok()) return lateness.status();
    const Cpu after = CpuOf(many.servers);
    const double seconds = absl::ToDoubleSeconds(clock.Now() - begin);
    many.cores = {(after.daemon - before.daemon) / seconds, (after.redis - before.redis) / seconds};
    admitted.Measured(many.held);
    daemon.Measured(many.cores.daemon * 1e6 / many.held);
    late.Measured(absl::ToDoubleMilliseconds(*lateness));
    memory.Measured(many.bytes_per_key);

    for (int round = 0; round < rounds; ++round) {
      const absl::StatusOr<double> floor = few.MicrosPerPair(plan.span());
      if (!floor.ok()) return floor.status();
      const absl::StatusOr<double> value = many.MicrosPerPair(plan.span());
      if (!value.ok()) return value.status();
      cost.Measured(*value, *floor);
    }
    const auto floor = many.PlainRenewalSeconds(lease);
    if (!floor.ok()) return floor.status();
    redis.Measured(many.cores.redis * 1e6 / many.held,
                   *floor * 1e6 / absl::ToDoubleSeconds(lease / 3));
    return absl::OkStatus();
  });
}

}  // namespace holdfast::bench
