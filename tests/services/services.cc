// SPDX-License-Identifier: Apache-2.0
//
// Which services the tests run against.
#include <random>

#include "absl/strings/str_cat.h"
#include "src/store/etcd/etcd_service.h"
#include "src/store/postgres/postgres_service.h"
#include "src/store/zookeeper/zookeeper_service.h"
#include "tests/services/service_test.h"
#include "tests/support/etcd_cluster.h"
#include "tests/support/etcd_queue.h"
#include "tests/support/local_service.h"
#include "tests/support/postgres_server.h"
#include "tests/support/zookeeper_servers.h"

namespace holdfast::testing {
namespace {

class LocalEnvironment final : public ServiceEnvironment {
 public:
  std::unique_ptr<versioned::RecordService> MakeService(TestLoop* loop) override {
    return std::make_unique<LocalService>(records_, loop->uv());
  }

 private:
  const std::shared_ptr<LocalRecords> records_ = std::make_shared<LocalRecords>();
};

// One server for all tests; each test has a path of its own.
class ZooKeeperEnvironment final : public ServiceEnvironment {
 public:
  static std::unique_ptr<ServiceEnvironment> Make() {
    return Server() == nullptr ? nullptr : std::make_unique<ZooKeeperEnvironment>();
  }

  std::unique_ptr<versioned::RecordService> MakeService(TestLoop* loop) override {
    return *MakeZooKeeperService({.url = url_,
                                  .clock = &loop->clock(),
                                  .random = std::ref(random_),
                                  .max_lease = kLongMaxLease},
                                 loop->uv());
  }

 private:
  static ZooKeeperServers* Server() {
    static const std::unique_ptr<ZooKeeperServers> server = ZooKeeperServers::Start(1);
    return server.get();
  }
  static std::string NextUrl() {
    static int next = 1;
    return absl::StrCat("zookeeper://", Server()->addresses(), "/test/", next++);
  }

  const std::string url_ = NextUrl();
  std::mt19937_64 random_{std::random_device()()};
};

// One server for all tests; each has a prefix of its own.
class EtcdEnvironment final : public ServiceEnvironment {
 public:
  explicit EtcdEnvironment(std::string url) : url_(std::move(url)) {}

  static std::unique_ptr<ServiceEnvironment> Make() {
    static const std::unique_ptr<EtcdCluster> server = EtcdCluster::Start();
    static int next = 1;
    if (server == nullptr) return nullptr;
    return std::make_unique<EtcdEnvironment>(server->url(absl::StrCat("test", next++)));
  }

  std::unique_ptr<versioned::RecordService> MakeService(TestLoop* loop) override {
    if (!queue_.has_value()) queue_.emplace(loop);
    return *MakeEtcdService({.url = url_,
                             .clock = &loop->clock(),
                             .random = [this] { return random_(); },
                             .queue = &*queue_,
                             .max_lease = kLongMaxLease},
                            loop->uv());
  }

 private:
  const std::string url_;
  std::mt19937_64 random_;
  std::optional<EtcdQueue> queue_;
};

// One server for all tests; each has a schema of its own.
class PostgresEnvironment final : public ServiceEnvironment {
 public:
  explicit PostgresEnvironment(std::string url) : url_(std::move(url)) {}

  static std::unique_ptr<ServiceEnvironment> Make() {
    const std::string url = PostgresServer::NewSharedUrl();
    return url.empty() ? nullptr : std::make_unique<PostgresEnvironment>(url);
  }

  std::unique_ptr<versioned::RecordService> MakeService(TestLoop* loop) override {
    return *MakePostgresService({.url = url_,
                                 .clock = &loop->clock(),
                                 .wall_clock = &wall_clock_,
                                 .random = std::ref(random_),
                                 .max_lease = kLongMaxLease},
                                loop->uv());
  }
  bool commits_one_at_a_time() const override { return false; }

 private:
  const std::string url_;
  const MachineWallClock wall_clock_;
  std::mt19937_64 random_;
};

}  // namespace

std::vector<ServiceKind> AllServiceKinds() {
  return {{"Local", std::make_unique<LocalEnvironment>},
          {"ZooKeeper", ZooKeeperEnvironment::Make},
          {"Etcd", EtcdEnvironment::Make},
          {"Postgres", PostgresEnvironment::Make}};
}

}  // namespace holdfast::testing
