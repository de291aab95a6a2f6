// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/registration.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "src/store/postgres/schema.h"

namespace holdfast::postgres {
namespace {

constexpr int kOldestServer = 130000;
// Daemons that start together install the schema one after another.
constexpr absl::Duration kSchemaTimeout = absl::Seconds(10);
constexpr absl::Duration kHostProbeTimeout = absl::Seconds(2);

absl::Status PrepareSchema(Session& session, const std::string& schema, int64_t installed,
                           absl::Duration timeout) {
  Connection& connection = *session.connection;
  const auto install = [&] {
    return connection.Run(Statement(InstallSchemaStatement(schema)), kSchemaTimeout + timeout);
  };
  if (installed == 0) {
    const auto created = install();
    if (!created.ok()) {
      return absl::UnavailableError(
          absl::StrCat("cannot create the schema ", schema, ": ", created.status().message(),
                       "; an administrator can run the output of holdfastd --print-schema"));
    }
  }
  const absl::StatusOr<Rows> state =
      connection.Run(Statement(InSchema("SELECT version FROM holdfast.state", schema)), timeout);
  if (!state.ok()) return state.status();
  if (state->Int("version") == kSchemaVersion) {
    if (installed > 0 && installed < kRoutinesVersion) session.upgrade = install().status();
    // A daemon that has no locks yet can wait for another session's upgrade.
    if (session.upgrade == LockTimeout() && session.registration.incarnation == 0)
      return session.upgrade;
    // A role that may not upgrade goes on with the older routines.
    return absl::IsFailedPrecondition(session.upgrade) ? absl::OkStatus() : session.upgrade;
  }
  if (state->size() == 0) {
    return absl::UnavailableError(absl::StrCat(
        "the table ", schema,
        ".state is empty; finish the restore, or drop Holdfast's tables and routines"));
  }
  return absl::UnavailableError(
      absl::StrCat("the schema ", schema, " has version ", state->Int("version"),
                   ", and this holdfastd needs version ", kSchemaVersion));
}

// Session state. Through a pooler it would stay on a connection that other applications use.
absl::Status PrepareDirect(Connection& connection, Registration& known, absl::Duration timeout) {
  // Without keepalives, the server keeps the connection of a vanished daemon for two hours.
  const Statement settings(
      "SELECT set_config('search_path', 'pg_catalog, pg_temp', false), "
      "set_config('lock_timeout', '2s', false), "
      "set_config('default_transaction_isolation', 'read committed', false), "
      "set_config('tcp_keepalives_idle', '10', false), "
      "set_config('tcp_keepalives_interval', '5', false), "
      "set_config('tcp_user_timeout', '30000', false)");
  absl::Status status = connection.Run(settings, timeout).status();
  if (!status.ok()) return status;
  status =
      connection.Run(Statement(absl::StrCat("LISTEN holdfast_", known.daemon)), timeout).status();
  known.notified = status.ok();
  // Polling replaces a refused LISTEN. If the connection has broken, the next statement says so.
  return absl::IsDeadlineExceeded(status) ? status : absl::OkStatus();
}

// More session state, for which the schema must exist.
absl::Status PrepareBatches(Connection& connection, const std::string& schema,
                            absl::Duration timeout) {
  const Statement configure(InSchema("SELECT holdfast.configure(false)", schema));
  absl::Status status = connection.Run(configure, timeout).status();
  if (status.ok()) status = connection.Prepare(WriteBatchCall(schema), timeout);
  if (status.ok()) status = connection.Prepare(ReadBatchCall(schema), timeout);
  return status;
}

absl::Status Register(const Attempt& attempt, Session& session) {
  const std::string& schema = attempt.url.schema;
  const absl::Duration timeout = attempt.response_timeout;
  Connection& connection = *session.connection;
  if (connection.version() < kOldestServer) {
    return absl::UnavailableError("Holdfast needs PostgreSQL 13 or later");
  }
  const absl::StatusOr<ServerFacts> facts = ReadServerFacts(connection, schema, timeout);
  if (!facts.ok()) return facts.status();
  if (facts->standby) return absl::UnavailableError("it is a standby, not the primary");
  if (facts->read_only) return absl::UnavailableError("default_transaction_read_only is on");
  Registration& known = session.registration;
  known.pooled = facts->pooled;
  known.notified = false;
  absl::Status status = known.pooled ? absl::OkStatus() : PrepareDirect(connection, known, timeout);
  if (status.ok()) status = PrepareSchema(session, schema, facts->routines_version, timeout);
  if (status.ok() && !known.pooled) status = PrepareBatches(connection, schema, timeout);
  if (!status.ok()) return status;

  const absl::StatusOr<Rows> row = connection.Run(
      Statement(InSchema(CallText("holdfast.register", /*inputs=*/12, /*outputs=*/7), schema),
                known.daemon, known.serial, known.max_lease_ms, known.required_standbys,
                known.incarnation, known.timeline, known.acked, known.joined, known.last_join,
                known.revision, known.synchronous, attempt.recent),
      timeout);
  if (!row.ok()) {
    const bool timed_out = absl::IsDeadlineExceeded(row.status());
    return absl::UnavailableError(absl::StrCat(
        row.status().message(),
        timed_out && facts->synchronous ? "; check that a synchronous standby is connected" : ""));
  }
  known.acked = known.serial;
  known.incarnation = row->Int("incarnation");
  known.timeline = row->Int("timeline");
  known.joined = row->Int("joined");
  known.last_join = row->Int("last_join");
  known.synchronous = row->Bool("synchronous");
  session.intact = row->Bool("intact");
  session.must_wait = row->Bool("must_wait");
  known.has_roster = session.upgrade.ok();
  if (known.has_roster) return absl::OkStatus();
  // If the routines are upgraded after this, every keeper has seen this daemon join.
  const absl::StatusOr<ServerFacts> later = ReadServerFacts(connection, schema, timeout);
  known.has_roster = later.ok() && later->routines_version >= kRoutinesVersion;
  return later.status();
}

absl::StatusOr<Session> OpenSessionAt(const Parameters& address, Attempt& attempt) {
  attempt.connecting_since = MachineClock().Now();
  absl::StatusOr<std::unique_ptr<Connection>> opened = Connection::Open(address);
  attempt.connecting_since = BootTime::Infinite();
  if (attempt.abandoned) return absl::UnavailableError("the attempt was abandoned");
  if (!opened.ok()) return opened.status();
  Session session{.connection = *std::move(opened), .registration = attempt.known};
  const std::string server = session.connection->server();
  absl::Status status = Register(attempt, session);
  if (status.ok()) return session;
  return absl::UnavailableError(absl::StrCat("PostgreSQL at ", server, ": ", status.message()));
}

absl::StatusOr<std::vector<Parameters>> AddressesInTurn(const std::vector<Parameters>& hosts,
                                                        size_t turn) {
  return AddressesOf(hosts[turn % hosts.size()], turn / hosts.size());
}

}  // namespace

std::string RowName(const KeyName& name) {
  return absl::StrCat(name.ns, absl::string_view("\0", 1), name.key);
}

KeyName KeyOfRow(absl::string_view name) {
  const size_t end = name.find('\0');
  return {std::string(name.substr(0, end)), std::string(name.substr(end + 1))};
}

absl::StatusOr<ServerFacts> ReadServerFacts(Connection& connection, const std::string& schema,
                                            absl::Duration timeout) {
  const absl::StatusOr<Rows> row =
      connection.Run(Statement(absl::StrCat(R"(
      SELECT pg_is_in_recovery() AS standby, pg_backend_pid() AS backend,
        current_setting('transaction_read_only')::boolean AS read_only,
        current_setting('synchronous_standby_names') <> '' AS synchronous,
        )",
                                            InstalledVersion(schema), " AS routines")),
                     timeout);
  // A server responds to this at once. A pooler accepts the client, and then makes it wait.
  if (absl::IsDeadlineExceeded(row.status())) {
    return absl::DeadlineExceededError(absl::StrCat(
        row.status().message(), "; if this is a pooler, check that it has a free connection"));
  }
  if (!row.ok()) return row.status();
  return ServerFacts{.standby = row->Bool("standby"),
                     .read_only = row->Bool("read_only"),
                     .pooled = connection.IsPooled(row->Int("backend")),
                     .synchronous = row->Bool("synchronous"),
                     .routines_version = row->Int("routines")};
}

absl::StatusOr<Session> OpenSession(Attempt& attempt) {
  if (attempt.idle != nullptr) {
    Session session{.connection = std::move(attempt.idle), .registration = attempt.known};
    absl::Status status = Register(attempt, session);
    if (!status.ok()) return status;
    return session;
  }
  const absl::StatusOr<std::vector<Parameters>> hosts =
      HostsOf(attempt.url, attempt.connect_timeout);
  if (!hosts.ok()) return hosts.status();
  std::vector<std::string> causes;
  for (size_t i = 0; i < hosts->size() && !attempt.abandoned; ++i) {
    attempt.connecting_since = MachineClock().Now();
    const auto addresses = AddressesInTurn(*hosts, attempt.first_host + i);
    if (!addresses.ok()) causes.emplace_back(addresses.status().message());
    for (const Parameters& address : addresses.value_or(std::vector<Parameters>())) {
      absl::StatusOr<Session> session = OpenSessionAt(address, attempt);
      if (session.ok() || attempt.abandoned) return session;
      causes.emplace_back(session.status().message());
    }
  }
  return absl::UnavailableError(absl::StrJoin(causes, "; "));
}

bool CanReplace(const PostgresUrl& url, size_t host, int64_t backend) {
  const absl::StatusOr<std::vector<Parameters>> hosts = HostsOf(url);
  if (!hosts.ok()) return false;
  absl::StatusOr<std::unique_ptr<Connection>> opened;
  for (Parameters& address : AddressesInTurn(*hosts, host).value_or(std::vector<Parameters>())) {
    address["connect_timeout"] = absl::StrCat(absl::ToInt64Seconds(kHostProbeTimeout));
    opened = Connection::Open(address);
    if (opened.ok()) break;
  }
  if (!opened.ok()) return false;
  // The age leaves out the quick batches of other daemons.
  const Statement question(R"(
      SELECT NOT pg_catalog.pg_is_in_recovery() AND NOT EXISTS (
        SELECT FROM pg_catalog.pg_stat_activity
        WHERE (state OPERATOR(pg_catalog.=) 'idle') IS NOT TRUE
          AND (pid OPERATOR(pg_catalog.=) $1 OR $2 AND usename OPERATOR(pg_catalog.=) session_user
            AND (state OPERATOR(pg_catalog.=) 'disabled'
              OR query OPERATOR(pg_catalog.~) '^CALL .*[.](read|write)_batch'
                AND pg_catalog.age(pg_catalog.clock_timestamp(), query_start)
                  OPERATOR(pg_catalog.>) '20 ms'))) AS usable)",
                           backend, backend == kPooledBackend);
  const absl::StatusOr<Rows> row = (*opened)->Run(question, kHostProbeTimeout);
  return row.ok() && row->Bool("usable");
}

}  // namespace holdfast::postgres
