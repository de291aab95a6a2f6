// SPDX-License-Identifier: Apache-2.0
//
// Opens a daemon's connection to PostgreSQL: it finds the primary, creates or checks the schema,
// and registers (sql/registry.sql). To register is to write the daemon's row in the table of
// daemons that may hold locks. That step also compares the server with what the daemon remembers,
// and begins a grace period if locks may have been lost.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/names.h"
#include "src/store/postgres/connection.h"

namespace holdfast::postgres {

// Convert between a key and the primary key of its row.
std::string RowName(const KeyName& name);
KeyName KeyOfRow(absl::string_view name);

// What a daemon remembers of its own writes. A new connection compares it with the server, to
// detect lost data.
struct Registration {
  int64_t daemon = 0;  // this daemon's id; even, because those of older releases are odd
  int64_t max_lease_ms = 0;
  int64_t required_standbys = 0;

  // Each durable transaction raises the daemon's serial, a counter in its row. So the server
  // refuses a late statement, and a stored serial below `acked` shows lost writes.
  int64_t serial = 0;        // of the last durable transaction that was sent
  int64_t acked = 0;         // and of the last one that was confirmed
  int64_t incarnation = 0;   // identifies the server's data; a promotion or a loss begins a new one
  int64_t timeline = 0;      // PostgreSQL's timeline, which each promotion raises
  int64_t joined = 0;        // the revision at which this daemon joined the table of daemons
  int64_t last_join = 0;     // the revision of the latest join of any daemon
  int64_t revision = 0;      // the greatest that it has seen
  bool synchronous = false;  // commits have waited for a standby since before `acked`
  bool pooled = false;       // its connection keeps no session state
  bool notified = false;     // LISTEN works on it
  bool has_roster = false;   // the server's routines include sql/roster.sql
};

// A connection on which the daemon has registered.
struct Session {
  std::unique_ptr<Connection> connection;
  Registration registration;
  bool intact = false;        // the server has all that the daemon wrote and saw
  bool must_wait = false;     // other daemons have yet to see that this one has joined
  absl::Status upgrade = {};  // why the routines are older than this release's
};

// One attempt to open a session. Other threads may use the atomic members while it runs.
struct Attempt {
  PostgresUrl url;
  Registration known;   // with a new serial
  bool recent = false;  // a lock that the daemon has granted may still be valid
  absl::Duration connect_timeout;
  absl::Duration response_timeout;
  // An open connection that is used instead of a new one; may be null.
  std::unique_ptr<Connection> idle;
  size_t first_host = 0;  // selects the host to try first, and then its address
  // Since when the attempt has been connecting to a host. Infinite while a host is connected.
  std::atomic<BootTime> connecting_since = BootTime::Infinite();
  std::atomic<bool> abandoned = false;
};
// Blocks for a bounded time. The error says for each host why it cannot be used.
absl::StatusOr<Session> OpenSession(Attempt& attempt);

// A pooler hides which process has a statement. This stands for any that runs a batch for our role.
inline constexpr int64_t kPooledBackend = -1;

// Whether a new connection to that host could replace a silent one, whose server process is
// `backend`. It could if the host is a primary and that process is not working, as it would be
// during a slow commit. Blocks for a few seconds.
bool CanReplace(const PostgresUrl& url, size_t host, int64_t backend);

// The state of a server and of the schema on it.
struct ServerFacts {
  bool standby = false;
  bool read_only = false;
  bool pooled = false;
  bool synchronous = false;
  int64_t routines_version = 0;  // 0: the schema is not installed
};
absl::StatusOr<ServerFacts> ReadServerFacts(Connection& connection, const std::string& schema,
                                            absl::Duration timeout);

}  // namespace holdfast::postgres
