// SPDX-License-Identifier: Apache-2.0
//
// A PostgreSQL server of the test's own on loopback. Its superuser `holdfast` needs no password.
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>
#include <vector>

namespace holdfast::testing {

class PostgresServer {
 public:
  // Null if it does not come up. It is the one on PATH, or else Debian's.
  static std::unique_ptr<PostgresServer> Start();
  ~PostgresServer();
  PostgresServer(const PostgresServer&) = delete;
  PostgresServer& operator=(const PostgresServer&) = delete;

  // A URL that names a new schema each time, on one server for the whole process, or on the one at
  // HOLDFAST_TEST_POSTGRES_PORT. Empty if it does not come up.
  static std::string NewSharedUrl();

  // `port`: of a proxy; 0 is the server's.
  std::string url(int port = 0) const;
  int port() const { return port_; }

  // Stops it without a checkpoint, so that it has to recover.
  void Crash();
  bool Launch();

 private:
  PostgresServer() = default;
  pid_t Spawn(std::vector<std::string> arguments) const;
  bool Run(std::vector<std::string> arguments) const;

  std::string folder_;
  int port_ = 0;
  pid_t pid_ = -1;
};

}  // namespace holdfast::testing
