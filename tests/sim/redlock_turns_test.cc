// SPDX-License-Identifier: Apache-2.0
//
// Daemons with real engines compete for one key on a Redlock, each over its own link to each
// server. Daemons are killed while they wait, and one server at a time is silent, disconnected or
// restarted empty. At all times:
//  * The key has at most one holder, and tokens increase.
//  * No request fails, or waits for longer than kLongestWait, however far away its daemon is.
//  * If all servers work, a dead daemon keeps the key from the others for one reservation. A second
//    one is rare: it follows if the key is granted before a quorum has passed the daemon over.
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <iostream>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "src/store/redlock/redlock.h"
#include "tests/sim/bare_daemon.h"
#include "tests/sim/table_server.h"

namespace holdfast::sim {
namespace {

constexpr absl::Duration kLease = absl::Seconds(3);
constexpr Nanos kScenarioTime = 25 * kSecond;
// The turns of all other workers, and the lease of a vote that a killed daemon has left behind.
constexpr Nanos kLongestWait = 10 * kSecond;

// As on Redis, only the daemon that a key is reserved for is woken.
class ServerConnection final : public Store, private StoreListener {
 public:
  ServerConnection(std::unique_ptr<Store> store, std::string daemon)
      : store_(std::move(store)), daemon_(std::move(daemon)) {}

  absl::Status Start(StoreListener* listener) override {
    listener_ = listener;
    return store_->Start(this);
  }
  void Submit(StoreRequest request) override { store_->Submit(std::move(request)); }
  void Flush() override { store_->Flush(); }
  std::string Describe() const override { return store_->Describe(); }
  void Stop() override { store_->Stop(); }

 private:
  void OnStoreReply(StoreReply reply) override { listener_->OnStoreReply(std::move(reply)); }
  void OnStoreEvent(StoreEvent event) override {
    if (event.daemon.empty() || event.daemon == daemon_) listener_->OnStoreEvent(std::move(event));
  }

  const std::unique_ptr<Store> store_;
  const std::string daemon_;
  StoreListener* listener_ = nullptr;
};

class RedlockDaemon final : public BareDaemon {
 public:
  RedlockDaemon(World* world, std::deque<TableServer>& servers, size_t number, Nanos distance)
      : BareDaemon(world, number, Options(world)) {
    std::vector<std::unique_ptr<Store>> members;
    for (TableServer& server : servers) {
      Link& link = links.emplace_back(world, kMillisecond / 2);
      link.Slow(world->Between(distance / 4, distance), 2 * kScenarioTime);
      members.push_back(
          std::make_unique<ServerConnection>(server.Connect(name, &process, &link), name));
    }
    const auto random = [world] { return static_cast<uint64_t>(world->Between(1, INT64_MAX)); };
    Start(std::make_unique<redlock::Redlock>(RedlockOptions{kLease, random, &process},
                                             std::move(members), process.Alarms()));
  }

 private:
  static engine::EngineOptions Options(World* world) {
    engine::EngineOptions options;
    options.default_lease = options.max_lease = kLease;
    options.default_fifo = world->Chance(0.5);
    return options;
  }
};

// Adds one server's requests to the trace.
class Tracer final : public StoreWatcher {
 public:
  Tracer(World* world, TableServer* server, size_t number)
      : world_(*world), server_(*server), number_(number) {
    server->set_watcher(this);
  }

 private:
  void BeforeRequest(const StoreRequest& /*request*/) override {}
  void AfterRequest(const StoreRequest& request, const StoreReply& reply) override {
    std::string what;
    if (const auto* acquire = std::get_if<AcquireOp>(&request.op)) {
      what = absl::StrCat("acquire ", acquire->hold.hold_id);
    } else if (const auto* release = std::get_if<ReleaseOp>(&request.op)) {
      what = absl::StrCat(release->kind == ReleaseKind::kUndo ? "undo " : "release ",
                          release->hold.hold_id);
    } else if (const auto* pass_on = std::get_if<PassOnOp>(&request.op)) {
      what = absl::StrCat("pass on ", pass_on->place.daemon, " kind ", pass_on->kind);
    } else {
      return;
    }
    absl::StrAppend(&what, ", result ", reply.result.index(), ", queue");
    for (const auto& entry : server_.table().lines().LineOf(KeyAt(0))) {
      absl::StrAppend(&what, " ", entry.place.daemon);
    }
    world_.Note("  server ", number_, ": ", what);
  }

  World& world_;
  TableServer& server_;
  const size_t number_;
};

class TurnsScenario {
 public:
  TurnsScenario(uint64_t seed, bool with_trace) : world(seed, with_trace) {
    for (int64_t left = world.Chance(0.5) ? 3 : 5; left > 0; --left) {
      servers_.emplace_back(&world, TableServer::Kind::kRedis, kLease);
      if (with_trace) tracers_.emplace_back(&world, &servers_.back(), tracers_.size());
    }
    // The nearest daemon always has a waiter, so it would win every vote.
    StartDaemon(/*distance=*/0, /*workers=*/2);
    for (int64_t left = world.Between(1, 3); left > 0; --left) StartFartherDaemon();
  }

  void Run() {
    const bool servers_fail = world.Chance(0.6);
    while (violation.empty() && world.now() < kScenarioTime) {
      RunFor(world.Millis(500, 1500));
      if (servers_fail) DisturbAServer();
      if (world.Chance(0.5)) KillAWaitingDaemon(/*checks_pause=*/!servers_fail);
    }
  }

  World world;
  std::string violation;
  int64_t grants = 0;
  int64_t checked_kills = 0;
  int64_t pauses_after_kills = 0;
  Nanos longest_wait = 0;

 private:
  // Acquires the key, works and releases it, without end.
  struct Worker {
    RedlockDaemon* daemon = nullptr;
    uint64_t channel = 0;
    SharedText session = {};  // empty: sessionless
    Nanos waits_since = 0;
    Nanos holds_until = 0;
  };

  template <typename... Args>
  void Fail(const Args&... args) {
    if (violation.empty()) violation = absl::StrCat(args...);
  }

  void StartFartherDaemon() { StartDaemon(world.Millis(0, 30), world.Between(1, 2)); }

  void StartDaemon(Nanos distance, int64_t workers) {
    RedlockDaemon& daemon = daemons_.emplace_back(&world, servers_, daemons_.size(), distance);
    world.Note(daemon.name, " starts, up to ms ", distance / kMillisecond, " away");
    const bool sessionless = world.Chance(0.4);
    for (; workers > 0; --workers) {
      Worker& worker = workers_.emplace_back(Worker{.daemon = &daemon, .waits_since = world.now()});
      worker.channel =
          daemon.AddChannel([this, &worker](const engine::Event& e) { OnEvent(worker, e); });
      if (sessionless) {
        Acquire(worker, 100 * kMillisecond);
      } else {
        engine::OpenSession open;
        open.ttl = absl::ZeroDuration();
        daemon.Send(100 * kMillisecond, worker.channel, open);
      }
    }
  }

  void Acquire(Worker& worker, Nanos delay) {
    engine::Acquire acquire;
    acquire.name = KeyAt(0);
    acquire.owner = absl::StrCat("owner-", absl::Dec(++owners_, absl::kZeroPad16));
    acquire.session_id = worker.session;
    acquire.wait = ToDuration(kScenarioTime);
    worker.daemon->Send(delay, worker.channel, acquire);
  }

  void OnEvent(Worker& worker, const engine::Event& event) {
    if (const auto* opened = std::get_if<engine::SessionOpened>(&event.body)) {
      worker.session = opened->session_id;
      return Acquire(worker, 0);
    }
    const auto* reply = std::get_if<engine::Reply>(&event.body);
    if (reply == nullptr) return;
    if (const auto* grant = std::get_if<engine::Grant>(&reply->result)) {
      return OnGrant(worker, *grant);
    }
    if (const auto* status = std::get_if<absl::Status>(&reply->result)) {
      // No daemon reclaims a sessionless lock, so one that had a bare quorum is lost with a server.
      const bool was_lost = worker.session.empty() && world.now() < data_loss_matters_until_ &&
                            absl::IsFailedPrecondition(*status);
      if (!was_lost) Fail(worker.daemon->name, worker.channel, " gets ", status->ToString());
    }
    Acquire(worker, world.Millis(0, 2));
  }

  void OnGrant(Worker& worker, const engine::Grant& grant) {
    world.Note(worker.daemon->name, worker.channel, " is granted token ", grant.token, " after ms ",
               (world.now() - worker.waits_since) / kMillisecond);
    for (const Worker& other : workers_) {
      if (other.holds_until > world.now()) Fail("two holders");
    }
    if (grant.token <= last_token_) Fail("token ", grant.token, " after ", last_token_);
    last_token_ = grant.token;
    ++grants;
    const Nanos work = world.Millis(5, 60);
    long_pauses_ += world.now() - free_since_ > 400 * kMillisecond ? 1 : 0;
    free_since_ = worker.waits_since = worker.holds_until = world.now() + work;
    worker.daemon->Send(work, worker.channel,
                        engine::Release{{}, grant.name, grant.owner, grant.hold_id, ""});
  }

  void RunFor(Nanos time) {
    const Nanos end = world.now() + time;
    while (violation.empty() && world.Step(end)) {
      for (const Worker& worker : workers_) {
        if (!worker.daemon->process.alive()) continue;
        longest_wait = std::max(longest_wait, world.now() - worker.waits_since);
        if (longest_wait > kLongestWait) Fail(worker.daemon->name, worker.channel, " starves");
      }
    }
  }

  void DisturbAServer() {
    if (world.now() < all_servers_work_at_) return;
    const auto server = static_cast<size_t>(world.Between(0, std::ssize(servers_) - 1));
    if (world.Chance(0.3)) {
      all_servers_work_at_ = world.now() + ToNanos(kLease) + kSecond;
      data_loss_matters_until_ = world.now() + 200 * kMillisecond;
      return servers_[server].LoseData();
    }
    const bool silent = world.Chance(0.7);
    const Nanos time = world.Millis(200, 15'000);
    world.Note("server ", server, silent ? " is silent" : " is disconnected", " for ms ",
               time / kMillisecond);
    all_servers_work_at_ = world.now() + time + kSecond;
    for (RedlockDaemon& daemon : daemons_) {
      silent ? daemon.links[server].Hold(time) : daemon.links[server].Cut(time);
    }
  }

  // Whether the daemon has a queue entry, and neither a hold nor a vote, on every reachable server.
  bool OnlyWaits(const RedlockDaemon& daemon) {
    const auto is_queued = [&](TableServer& server) {
      return server.table().lines().HasAny(KeyAt(0), daemon.name);
    };
    const auto has_vote = [&](TableServer& server) {
      const table::KeyRecord* const record = server.table().Find(KeyAt(0));
      return record != nullptr && std::ranges::any_of(record->holds, [&](const auto& hold) {
               return hold.hold_id.view().substr(0, daemon.name.size()) == daemon.name;
             });
    };
    return std::ranges::any_of(servers_, is_queued) && std::ranges::none_of(servers_, has_vote);
  }

  void KillAWaitingDaemon(bool checks_pause) {
    RedlockDaemon& victim = daemons_[world.Between(1, std::ssize(daemons_) - 1)];
    if (!victim.process.alive() || !OnlyWaits(victim)) return;
    world.Note(victim.name, " is killed");
    victim.process.Kill();
    RunFor(40 * kMillisecond);  // its last requests arrive
    const bool only_waited = OnlyWaits(victim);
    long_pauses_ = 0;
    RunFor(ToNanos(limits::kDaemonSilence + kLease));
    if (checks_pause && only_waited) {
      ++checked_kills;
      pauses_after_kills += long_pauses_;
    }
    StartFartherDaemon();
  }

  std::deque<TableServer> servers_;
  std::deque<Tracer> tracers_;
  std::deque<RedlockDaemon> daemons_;
  std::deque<Worker> workers_;
  Nanos data_loss_matters_until_ = 0;  // one hold's work and release
  int64_t owners_ = 0;
  int64_t last_token_ = 0;
  Nanos free_since_ = 0;
  int64_t long_pauses_ = 0;  // between a release and the next grant
  Nanos all_servers_work_at_ = 0;
};

TEST(Search, RedlockTurns) {
  if (const uint64_t seed = Setting("HOLDFAST_SIM_SEED", 0); seed != 0) {
    TurnsScenario scenario(seed, /*with_trace=*/true);
    scenario.Run();
    std::cout << scenario.world.Story();
    EXPECT_EQ(scenario.violation, "");
    return;
  }
  const uint64_t seeds = Setting("HOLDFAST_SIM_SEEDS", HOLDFAST_SIM_DEFAULT_SEEDS) / 200 + 20;
  const uint64_t first = Setting("HOLDFAST_SIM_FIRST_SEED", 1);
  int64_t grants = 0;
  int64_t checked_kills = 0;
  int64_t pauses = 0;
  Nanos longest_wait = 0;
  for (uint64_t seed = first; seed < first + seeds; ++seed) {
    TurnsScenario scenario(seed, /*with_trace=*/false);
    scenario.Run();
    EXPECT_EQ(scenario.violation, "") << "replay with HOLDFAST_SIM_SEED=" << seed
                                      << " build/bin/tests/sim --gtest_filter=*RedlockTurns";
    grants += scenario.grants;
    checked_kills += scenario.checked_kills;
    pauses += scenario.pauses_after_kills;
    longest_wait = std::max(longest_wait, scenario.longest_wait);
  }
  EXPECT_LT(pauses, checked_kills * 3 / 2) << "the key is reserved for dead daemons again";
  std::cout << seeds << " scenarios: grants " << grants << "; checked kills " << checked_kills
            << "; pauses after them " << pauses << "; longest wait in ms "
            << longest_wait / kMillisecond << "\n";
}

}  // namespace
}  // namespace holdfast::sim
