// SPDX-License-Identifier: Apache-2.0
//
// Erratic clients contend for a few keys, with short leases and every kind of request. The store is
// a plain table, so each of its steps is checked too. Faults start at random moments and overlap.
#include <algorithm>

#include "src/base/limits.h"
#include "tests/sim/policy.h"
#include "tests/sim/promises.h"
#include "tests/sim/scenario.h"

namespace holdfast::sim {
namespace {

class Contention {
 public:
  explicit Contention(Scenario& scenario) : s_(scenario), world_(scenario.world) {}
  void Run();

 private:
  void DrawLimits();
  void DrawWorkload();
  void AddClients(int64_t count);
  void DrawFaults();
  void DrawFaultsOf(SessionClient& client);
  void Sometimes(double probability, World::Action fault);

  Scenario& s_;
  World& world_;
  int64_t unit_ = 1;  // most scenarios are short; in some, everything takes this much longer
  Nanos acting_ = 0;  // how long the clients act
  Nanos ttl_ = 0;
  Nanos release_delay_ = 0;
};

void Contention::DrawLimits() {
  engine::EngineOptions& options = s_.options.engine;
  // So that most ends of sessions are met half done.
  options.steps_per_turn = 1 + s_.seed % 3;
  if (s_.seed % 4 == 1) options.renewals_at_once = 1 + s_.seed / 4 % 2;
  s_.options.partial_stalls = s_.seed % 7 == 0;
  if (s_.seed % 8 == 5) {
    options.max_waiters = 4;
    options.max_waiters_per_session = 3;
    options.max_holds = 2;
    options.max_holds_per_session = 1 + s_.seed / 8 % 2;
  }
  if (s_.seed % 5 == 2) options.policy = std::make_shared<SimPolicy>();
  if (s_.seed % 7 == 3) {
    options.per_request_limits = true;
    s_.checker.set_largest_limit(3);
  }
  if (s_.seed % 16 == 3) options.max_sessionless_holds = 1;
  s_.options.behind_proxy = world_.Chance(0.2);
  options.max_lease = absl::Milliseconds(400 * unit_);
  options.default_lease = options.max_lease * 3 / 4;
  options.default_max_hold = absl::InfiniteDuration();
  if (world_.Chance(0.2)) {
    release_delay_ = world_.Millis(20, 300) * unit_;
    options.release_delays = {{"default", "", ToDuration(release_delay_)}};
  }
  s_.options.iterations_per_check = 1;
}

void Contention::DrawWorkload() {
  Workload& workload = s_.workload;
  workload.erratic = true;
  workload.keys = world_.Chance(0.6) ? 1 : world_.Between(2, kMaxKeys);
  for (int i = 0; i < 6; ++i)
    workload.leases.push_back(ToDuration(world_.Millis(100, 400) * unit_));
  workload.gap = world_.OneOf<Nanos>({4, 20, 80}) * kMillisecond * unit_;
  workload.all_modes = world_.Chance(0.6);
  workload.fifo = world_.Chance(0.5);
  workload.link_delay = 8 * kMillisecond;
  if (s_.seed % 6 == 0) {  // a flash sale, in which many requests can travel together
    workload.keys = 1;
    workload.gap = 4 * kMillisecond * unit_;
    workload.usual_mode = world_.OneOf<Mode>({Mode::kExclusive, Mode::kShared, Mode::kPermit});
  }
  if (world_.Chance(0.2)) {
    // The safety margin covers such clocks only if the wait is short beside the lease.
    workload.drift = s_.options.drift = 0.008;
    workload.longest_wait = 20 * kMillisecond * unit_;
  } else {
    workload.longest_wait = 2 * kSecond * unit_;
    workload.long_waits = unit_ <= 5 && world_.Chance(0.6);
  }
}

void Contention::AddClients(int64_t count) {
  using Kind = SessionStyle::Kind;
  for (; count > 0; --count) {
    if (world_.Chance(0.25)) {
      s_.AddSessionlessClient();
      continue;
    }
    s_.AddSessionClient({.kind = world_.OneOf<Kind>({Kind::kDefault, Kind::kDefault, Kind::kPlain,
                                                     Kind::kDetachable, Kind::kWithGrace}),
                         .ttl = ToDuration(ttl_)});
  }
}

void Contention::Sometimes(double probability, World::Action fault) {
  if (world_.Chance(probability)) world_.After(world_.Between(0, acting_), std::move(fault));
}

void Contention::DrawFaultsOf(SessionClient& client) {
  Sometimes(0.1, [&client] { client.Close(); });
  Sometimes(0.15, [this, &client] { client.Move(world_.Millis(0, 300), world_.Millis(0, 50)); });
  Sometimes(0.05, [&client] {
    if (client.connection() != nullptr) client.connection()->DropAll();
  });
  // The client goes on acting, but its daemon hears nothing.
  Sometimes(0.05, [this, &client] {
    if (client.connection() != nullptr) client.connection()->requests().Stall(ttl_ / 2);
  });
}

void Contention::DrawFaults() {
  s_.table->set_faults({.break_connection = world_.OneOf<double>({0, 0.002, 0.03}),
                        .repeat_response = 0.02,
                        .lose_notification = world_.Chance(0.5) ? 0.1 : 0.5,
                        .refuse = world_.OneOf<double>({0, 0, 0.01, 0.1})});
  for (size_t address = 0; address < s_.fleet.size(); ++address) {
    Sometimes(0.2, [this, address] { s_.fleet.Crash(address, world_.Millis(1, 500)); });
    Sometimes(0.15, [this, address] { s_.fleet.store_link(address).Cut(0); });
    Sometimes(0.15, [this, address] {
      Daemon* const daemon = s_.fleet.At(address);
      if (daemon != nullptr) daemon->Freeze(world_.Millis(10, world_.Chance(0.5) ? 200 : 4000));
    });
  }
  Sometimes(0.2, [this] { s_.LoseData(); });
  Sometimes(0.25, [this] { s_.table->RefuseFor(world_.Millis(10, 400 * unit_)); });
  Sometimes(0.2, [this] { s_.table->JumpWallClock(world_.Millis(100, 3'600'000)); });
  Sometimes(0.3, [this] { world_.OneOf(s_.clients)->Exit(/*noticed=*/world_.Chance(0.5)); });
}

void Contention::Run() {
  const int64_t dice = world_.Between(0, 9);
  unit_ = dice < 7 ? 1 : dice < 9 ? 5 : 40;
  ttl_ = world_.Millis(2000, 3000) * (1 + unit_ / 8);
  DrawLimits();
  DrawWorkload();
  const Nanos max_lease = ToNanos(s_.options.engine.max_lease);
  const Nanos store_delay = (world_.Chance(0.1) ? 60 : world_.Chance(0.5) ? 6 : 1) * kMillisecond;
  // Several keys cannot be held together if asking for them takes longer than the shortest lease.
  s_.workload.multi_key = s_.workload.keys > 1 && store_delay * 60 <= max_lease;

  Promises promises(&world_, &s_.UseTable(TableServer::Kind::kPlain), &s_.checker);
  s_.table->set_watcher(&promises);
  s_.options.promises = &promises;
  s_.StartDaemons(world_.OneOf<int64_t>({1, 2, 2, 2, 3}), store_delay);
  const int64_t clients = world_.Between(2, 6);
  AddClients(clients);
  const int64_t acts = world_.Chance(0.01) ? world_.Between(200, 600) : world_.Between(8, 50);
  acting_ = 30 * kMillisecond + s_.workload.gap * acts / clients;

  if (world_.Chance(0.85)) DrawFaults();
  for (SessionClient* client : s_.session_clients) DrawFaultsOf(*client);
  const double revokes = world_.Chance(0.2) ? 0.6 : 0;
  for (int i = 0; i < 4; ++i) {
    Sometimes(0.6, [this] { s_.RestrictPolicy(world_.Between(0, std::min(acting_, kSecond))); });
    Sometimes(revokes, [this] { s_.Revoke(); });
  }
  s_.RunFor(acting_);

  s_.table->set_faults({});
  s_.table->RefuseFor(0);
  // A grace period, the lease of a hold that nobody releases and what keeps its key after it, a
  // silent session, a frozen process, and the delay of a lost notification.
  const Nanos settling =
      5 * max_lease + release_delay_ + ttl_ * 5 / 4 + 5 * kSecond + ToNanos(limits::kWakeRetry);
  s_.Settle(settling);
  s_.Finish(settling);
  s_.checker.Count("requests that the store refused", s_.table->refusals());
}

}  // namespace

void RunContention(Scenario& scenario) { Contention(scenario).Run(); }

}  // namespace holdfast::sim
