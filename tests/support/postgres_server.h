// SPDX-License-Identifier: Apache-2.0
//
// A PostgreSQL server of the test's own on loopback. Its superuser `holdfast` needs no password.
#pragma once

#include <memory>
#include <string>

#include "tests/support/server_process.h"
#include "tests/support/sockets.h"

namespace holdfast::testing {

class PostgresServer {
 public:
  // Null if it does not come up. It is the one on PATH, or else Debian's.
  static std::unique_ptr<PostgresServer> Start();
  ~PostgresServer() { Crash(); }
  PostgresServer(const PostgresServer&) = delete;
  PostgresServer& operator=(const PostgresServer&) = delete;

  // A URL that names a new schema each time, on one server for the whole process, or on the one at
  // HOLDFAST_TEST_POSTGRES_PORT. Empty if it does not come up.
  static std::string NewSharedUrl();

  // `port`: of a proxy; 0 is the server's.
  std::string url(int port = 0) const;
  int port() const { return port_; }

  // Stops it without a checkpoint, so that it has to recover.
  void Crash() { process_.Kill(SIGQUIT); }
  bool Launch();

 private:
  PostgresServer() = default;

  ServerProcess process_{"/tmp"};  // TMPDIR may be closed to other users
  const int port_ = FreePort();
};

}  // namespace holdfast::testing
