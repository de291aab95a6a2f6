// SPDX-License-Identifier: Apache-2.0
//
// A libpq connection that runs one statement, or one pipeline of them, at a time. It may move
// between threads, but only one uses it at a time.
//
// Errors: UNAVAILABLE and DEADLINE_EXCEEDED mean that the connection must not be used again.
// RESOURCE_EXHAUSTED is a full disk or a lack of memory, and FAILED_PRECONDITION any other refusal.
#pragma once

#include <libpq-fe.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "src/store/postgres/postgres_url.h"
#include "src/store/postgres/statement.h"

namespace holdfast::postgres {

// The parameters for each of the URL's hosts, with the contents of its files and Holdfast's
// defaults. libpq would give up the whole list if one host refuses the login.
absl::StatusOr<std::vector<Parameters>> HostsOf(const PostgresUrl& url,
                                                absl::Duration connect_timeout = absl::Seconds(3));

// The parameters for each address of one such host. libpq would stay with the first address that
// accepts the login, even a standby's. Each `round` from 1 on begins at another address, and 0
// keeps the resolver's order. Blocks for the lookup. The result is not empty.
absl::StatusOr<std::vector<Parameters>> AddressesOf(const Parameters& host, size_t round = 0);

class Connection {
 public:
  // Blocks for at most `connect_timeout` for each address.
  static absl::StatusOr<std::unique_ptr<Connection>> Open(const Parameters& parameters);

  explicit Connection(PGconn* connection);
  ~Connection() { PQfinish(connection_); }
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  // Send and Receive do not block. Call Receive whenever the socket is readable, or writable while
  // has_output(). It returns the statement's result, or an error at any time.
  void Send(const Statement& statement);
  std::optional<absl::StatusOr<Rows>> Receive();
  // Sends them in one round trip. They run in order, and each commits or fails by itself. Receive
  // returns the last one's result, and TakeEarlierResults then has those of the others.
  void SendAll(const std::vector<Statement>& statements);
  std::vector<absl::StatusOr<Rows>> TakeEarlierResults() { return std::exchange(earlier_, {}); }
  int socket() const { return PQsocket(connection_); }
  bool has_output() const { return has_output_; }
  bool busy() const { return busy_; }
  // Whether a NOTIFY has arrived since the last call.
  bool TakeNotification() { return std::exchange(notified_, false); }

  // These block.
  absl::StatusOr<Rows> Wait(absl::Duration timeout);
  absl::StatusOr<Rows> Run(const Statement& statement, absl::Duration timeout);
  // Saves the server parsing this text each time. Not through a pooler, which may run the next
  // statement on another connection.
  absl::Status Prepare(const std::string& sql, absl::Duration timeout);

  // "host:port"
  std::string server() const;
  // As in 150004 for 15.4.
  int version() const { return PQserverVersion(connection_); }
  bool uses_tls() const { return PQsslInUse(connection_) != 0; }
  int64_t backend() const { return PQbackendPID(connection_); }
  // A pooler invents the process id that it announces. `backend` is from pg_backend_pid().
  bool IsPooled(int64_t backend) const { return backend != PQbackendPID(connection_); }

 private:
  static void OnNotice(void* self, const PGresult* notice);
  absl::Status WhyBroken() const;
  void EndPipelinedStatement();

  PGconn* const connection_;
  absl::flat_hash_map<std::string, std::string> prepared_;  // names by text
  bool busy_ = false;
  bool has_output_ = false;
  bool notified_ = false;
  std::optional<absl::StatusOr<Rows>> result_;
  size_t pipelined_ = 0;  // statements of a pipeline that have not ended
  std::vector<absl::StatusOr<Rows>> earlier_;
  absl::Status broken_;
};

absl::Status NoResponse(absl::Duration timeout);
// The error of a statement that has reached its lock_timeout.
absl::Status LockTimeout();

}  // namespace holdfast::postgres
