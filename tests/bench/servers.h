// SPDX-License-Identifier: Apache-2.0
//
// The servers that are measured: one Redis, a daemon on it over a Unix socket, one over TCP, one
// with the embedded store, and servers that keep no locks. All of them on loopback, all gone with
// this object.
#pragma once

#include <array>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "tests/bench/daemon_process.h"
#include "tests/bench/redis_connection.h"
#include "tests/support/redis_server.h"

namespace holdfast::bench {

// A Redis and what it costs.
double CpuSeconds(testing::RedisServer& redis);

// A daemon on a Redis that nobody else uses.
struct DaemonOnRedis {
  std::unique_ptr<testing::RedisServer> redis;
  std::unique_ptr<DaemonProcess> daemon;
};

// Everything over Unix sockets, or everything over TCP.
struct Transport {
  std::string id;    // what is added to a figure's id
  std::string name;  // and to its name
  RedisPlace redis;
  const DaemonProcess* daemon;  // on Redis
  std::string on_redis;         // and its address
  std::string embedded;
  std::string echo;   // a server that keeps no locks,
  std::string relay;  // and one that has plain scripts in Redis do it
};

class Servers {
 public:
  static absl::StatusOr<std::unique_ptr<Servers>> Start(const std::string& daemon_program);
  ~Servers();
  Servers(const Servers&) = delete;
  Servers& operator=(const Servers&) = delete;

  const DaemonProcess& on_redis() const { return *on_redis_; }
  const DaemonProcess& on_redis_tcp() const { return *on_redis_tcp_; }
  const DaemonProcess& embedded() const { return *embedded_; }
  const DaemonProcess& echo() const { return *echo_; }
  const DaemonProcess& relay() const { return *relay_; }
  testing::RedisServer& redis() const { return *redis_; }
  Transport over_unix() const;
  Transport over_tcp() const;
  std::array<Transport, 2> transports() const { return {over_unix(), over_tcp()}; }

  // Others, which have done nothing yet.
  absl::StatusOr<std::unique_ptr<DaemonProcess>> FreshEmbedded() const;
  absl::StatusOr<std::unique_ptr<DaemonProcess>> FreshEcho(
      const std::string& name = "fresh-echo") const;
  absl::StatusOr<std::unique_ptr<DaemonProcess>> AnotherOnRedis() const;
  // `name`: one word, which no other that lives has.
  absl::StatusOr<DaemonOnRedis> FreshOnRedis(const std::string& name,
                                             const std::vector<std::string>& options = {}) const;

 private:
  Servers() = default;
  absl::Status StartAll();
  std::string Folder(const std::string& name) const;
  absl::StatusOr<std::unique_ptr<DaemonProcess>> StartDaemon(
      const std::string& name, const std::string& store,
      const std::vector<std::string>& options = {}) const;

  std::string program_;
  std::string folder_;
  uint16_t port_ = 0;
  std::unique_ptr<testing::RedisServer> redis_;
  std::unique_ptr<DaemonProcess> on_redis_;
  std::unique_ptr<DaemonProcess> on_redis_tcp_;
  std::unique_ptr<DaemonProcess> embedded_;
  std::unique_ptr<DaemonProcess> echo_;
  std::unique_ptr<DaemonProcess> relay_;
  std::unique_ptr<DaemonProcess> relay_tcp_;
};

// A daemon serves before its store can be reached: waits until it grants.
absl::Status AwaitGrants(const std::string& address);

}  // namespace holdfast::bench
