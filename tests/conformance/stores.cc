// SPDX-License-Identifier: Apache-2.0
//
// Which stores the conformance tests run against.
#include <array>
#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <random>
#include <thread>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "src/base/limits.h"
#include "src/store/etcd/etcd_service.h"
#include "src/store/memory/memory_store.h"
#include "src/store/postgres/postgres_service.h"
#include "src/store/redis/factory.h"
#include "src/store/redlock/redlock_store.h"
#include "src/store/versioned/versioned_store.h"
#include "src/store/zookeeper/zookeeper_service.h"
#include "tests/conformance/store_test.h"
#include "tests/support/etcd_cluster.h"
#include "tests/support/etcd_queue.h"
#include "tests/support/local_service.h"
#include "tests/support/postgres_server.h"
#include "tests/support/redis_cluster.h"
#include "tests/support/redis_sentinels.h"
#include "tests/support/redis_server.h"
#include "tests/support/zookeeper_servers.h"

namespace holdfast::testing {
namespace {

// So many servers for all tests; each test has a prefix of its own.
constexpr size_t kServers = 5;

RedisServer* Server(size_t number) {
  static std::array<std::unique_ptr<RedisServer>, kServers> servers;
  if (servers[number] == nullptr) servers[number] = RedisServer::Start();
  return servers[number].get();
}

std::string NextPrefix() {
  static int next = 1;
  return absl::StrCat("test", next++, ":");
}

std::unique_ptr<Store> StoreAt(const std::string& url, const std::string& prefix, TestLoop* loop) {
  RedisStoreOptions options;
  options.url = url;
  options.prefix = prefix;
  options.no_grace = true;
  options.reply_timeout = kTestTimeout;
  options.random = [] { return uint64_t{0}; };
  options.clock = &loop->clock();
  return *MakeRedisStore(options, loop->uv());
}

class RedisEnvironment : public StoreEnvironment {
 public:
  explicit RedisEnvironment(std::string url) : url_(std::move(url)) {}

  static std::unique_ptr<StoreEnvironment> Make() {
    return Server(0) == nullptr ? nullptr : std::make_unique<RedisEnvironment>(Server(0)->url());
  }

  std::unique_ptr<Store> MakeStore(TestLoop* loop) override { return StoreAt(url_, prefix_, loop); }
  bool has_replicas() const override { return !url_.starts_with("redis+unix:"); }

 private:
  const std::string url_;
  const std::string prefix_ = NextPrefix();
};

class RedlockEnvironment final : public StoreEnvironment {
 public:
  static std::unique_ptr<StoreEnvironment> Make() {
    for (size_t i = 0; i < kServers; ++i) {
      if (Server(i) == nullptr) return nullptr;
    }
    return std::make_unique<RedlockEnvironment>();
  }

  std::unique_ptr<Store> MakeStore(TestLoop* loop) override {
    std::vector<std::unique_ptr<Store>> servers;
    for (size_t i = 0; i < kServers; ++i)
      servers.push_back(StoreAt(Server(i)->url(), prefix_, loop));
    RedlockOptions options;
    options.random = [this] { return random_(); };
    options.clock = &loop->clock();
    return MakeRedlockStore(options, std::move(servers), loop->uv());
  }
  bool has_permits() const override { return false; }
  bool has_lines() const override { return false; }
  bool tells_in_order() const override { return false; }
  bool keeps_agreements() const override { return false; }
  bool is_watched_everywhere() const override {
    for (size_t i = 0; i < kServers; ++i) {
      if (Server(i)->Get({"HEXISTS", prefix_ + "#state", "watch"}) != "1") return false;
    }
    return true;
  }

 private:
  const std::string prefix_ = NextPrefix();
  std::mt19937_64 random_;
};

RedisCluster* Cluster() {
  static const std::unique_ptr<RedisCluster> cluster = RedisCluster::Start();
  return cluster.get();
}

std::unique_ptr<StoreEnvironment> MakeBehindSentinel() {
  static const std::unique_ptr<RedisSentinels> group = RedisSentinels::Start();
  return group == nullptr ? nullptr : std::make_unique<RedisEnvironment>(group->url());
}

class ClusterEnvironment : public RedisEnvironment {
 public:
  explicit ClusterEnvironment(std::string url = Cluster()->url())
      : RedisEnvironment(std::move(url)) {}
  static std::unique_ptr<StoreEnvironment> Make() {
    return Cluster() == nullptr ? nullptr : std::make_unique<ClusterEnvironment>();
  }
  bool keeps_agreements() const override { return false; }  // each slot has a last token of its own
};

// The slots that have keys are moved from server to server all the time.
class MovingEnvironment final : public ClusterEnvironment {
 public:
  static std::unique_ptr<StoreEnvironment> Make() {
    return Cluster() == nullptr ? nullptr : std::make_unique<MovingEnvironment>();
  }

  MovingEnvironment()
      : ClusterEnvironment(UrlWithoutMigrationTargets()), thread_([this] { Run(); }) {}
  ~MovingEnvironment() override {
    over_ = true;
    thread_.join();
  }
  bool moves_keys() const override { return true; }

 private:
  static constexpr int kInARow = 20;  // each change of direction takes the servers some time

  // A store that knows a migration's target, and next finds the slot elsewhere, must assume that
  // the migration was cancelled and start a grace period. Here a slot can move twice between two
  // requests, so the stores may not read targets. tests/e2e/stores/cluster_moves_test.py covers
  // that rule.
  static std::string UrlWithoutMigrationTargets() {
    for (size_t i = 0; i < Cluster()->primaries(); ++i) {
      RawRedis server(Cluster()->primary(i).socket_path());
      EXPECT_EQ(server.Get({"ACL", "SETUSER", "moving", "on", ">secret", "~*", "&*", "+@all",
                            "-cluster|nodes"}),
                "OK");
    }
    return absl::StrReplaceAll(Cluster()->url(), {{"://", "://moving:secret@"}});
  }

  void Run() {
    RedisCluster::Mover mover(*Cluster());
    for (size_t from = 0; !over_; from = (from + 1) % Cluster()->primaries()) {
      for (int i = 0; i < kInARow && !over_; ++i) {
        const int slot = mover.AnySlot(from);
        if (slot < 0 || !mover.Move(slot, from, (from + 1) % Cluster()->primaries())) break;
      }
    }
  }

  std::atomic<bool> over_ = false;
  std::thread thread_;
};

// A fresh state folder for each test.
class MemoryEnvironment final : public StoreEnvironment {
 public:
  MemoryEnvironment() {
    std::string name = absl::StrCat(::testing::TempDir(), "/holdfast-XXXXXX");
    root_ = mkdtemp(name.data());
  }
  ~MemoryEnvironment() override { std::filesystem::remove_all(root_); }

  bool shared() const override { return false; }
  std::unique_ptr<Store> MakeStore(TestLoop* loop) override {
    MemoryStoreOptions options;
    options.folder = absl::StrCat(root_, "/state");
    options.max_lease = limits::kDefaultMaxLease;
    options.clock = &loop->clock();
    options.wall_clock = &wall_clock_;
    return MakeMemoryStore(options, loop->uv());
  }

 private:
  const MachineWallClock wall_clock_;
  std::string root_;
};

// The store over versioned records, with a service in this process.
class VersionedEnvironment final : public StoreEnvironment {
 public:
  std::unique_ptr<Store> MakeStore(TestLoop* loop) override {
    return MakeVersionedStore({.service = std::make_unique<LocalService>(records_, loop->uv()),
                               .clock = &loop->clock(),
                               .random = [this] { return random_(); }},
                              loop->uv());
  }
  bool keeps_agreements() const override { return false; }

 private:
  const std::shared_ptr<LocalRecords> records_ = std::make_shared<LocalRecords>();
  std::mt19937_64 random_;
};

// One server for all tests; each test has a path of its own.
class ZooKeeperEnvironment final : public StoreEnvironment {
 public:
  static std::unique_ptr<StoreEnvironment> Make() {
    return ZooKeeper() == nullptr ? nullptr : std::make_unique<ZooKeeperEnvironment>();
  }

  std::unique_ptr<Store> MakeStore(TestLoop* loop) override {
    const auto random = [this] { return random_(); };
    auto service = *MakeZooKeeperService(
        {.url = url_, .clock = &loop->clock(), .random = random, .max_lease = kLongMaxLease},
        loop->uv());
    return MakeVersionedStore(
        {.service = std::move(service), .clock = &loop->clock(), .random = random}, loop->uv());
  }
  bool keeps_agreements() const override { return false; }

 private:
  static ZooKeeperServers* ZooKeeper() {
    static const std::unique_ptr<ZooKeeperServers> server = ZooKeeperServers::Start(1);
    return server.get();
  }

  const std::string url_ =
      absl::StrCat("zookeeper://", ZooKeeper()->addresses(), "/conformance/", NextPrefix());
  std::mt19937_64 random_{std::random_device()()};
};

class EtcdEnvironment final : public StoreEnvironment {
 public:
  static std::unique_ptr<StoreEnvironment> Make() {
    return Etcd() == nullptr ? nullptr : std::make_unique<EtcdEnvironment>();
  }

  std::unique_ptr<Store> MakeStore(TestLoop* loop) override {
    const auto random = [this] { return random_(); };
    if (!queue_.has_value()) queue_.emplace(loop);
    auto service = MakeEtcdService({.url = url_,
                                    .clock = &loop->clock(),
                                    .random = random,
                                    .queue = &*queue_,
                                    .max_lease = kLongMaxLease},
                                   loop->uv());
    return MakeVersionedStore(
        {.service = *std::move(service), .clock = &loop->clock(), .random = random}, loop->uv());
  }
  bool keeps_agreements() const override { return false; }

 private:
  static EtcdCluster* Etcd() {
    static const std::unique_ptr<EtcdCluster> server = EtcdCluster::Start();
    return server.get();
  }

  const std::string url_ = Etcd()->url(NextPrefix());
  std::mt19937_64 random_;
  std::optional<EtcdQueue> queue_;
};

// One server for all tests; each test has a schema of its own.
class PostgresEnvironment final : public StoreEnvironment {
 public:
  explicit PostgresEnvironment(std::string url) : url_(std::move(url)) {}

  static std::unique_ptr<StoreEnvironment> Make() {
    const std::string url = PostgresServer::NewSharedUrl();
    return url.empty() ? nullptr : std::make_unique<PostgresEnvironment>(url);
  }

  std::unique_ptr<Store> MakeStore(TestLoop* loop) override {
    const auto random = [this] { return random_(); };
    auto service = MakePostgresService({.url = url_,
                                        .clock = &loop->clock(),
                                        .wall_clock = &wall_clock_,
                                        .random = random,
                                        .max_lease = kLongMaxLease},
                                       loop->uv());
    return MakeVersionedStore({.service = *std::move(service),
                               .clock = &loop->clock(),
                               .random = random,
                               .wall_clock = &wall_clock_},
                              loop->uv());
  }
  bool keeps_agreements() const override { return false; }

 private:
  const std::string url_;
  const MachineWallClock wall_clock_;
  std::mt19937_64 random_;
};

}  // namespace

std::vector<StoreKind> AllStoreKinds() {
  return {{"Memory", std::make_unique<MemoryEnvironment>},
          {"VersionedRecords", std::make_unique<VersionedEnvironment>},
          {"ZooKeeper", ZooKeeperEnvironment::Make},
          {"Etcd", EtcdEnvironment::Make},
          {"Postgres", PostgresEnvironment::Make},
          {"Redis", RedisEnvironment::Make},
          {"RedisBehindSentinel", MakeBehindSentinel},
          {"RedisCluster", ClusterEnvironment::Make},
          {"RedisClusterWhileSlotsMove", MovingEnvironment::Make},
          {"Redlock", RedlockEnvironment::Make}};
}

}  // namespace holdfast::testing
