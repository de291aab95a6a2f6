// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/postgres_diagnosis.h"

#include <cstdlib>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "src/store/postgres/registration.h"
#include "src/store/postgres/schema.h"

namespace holdfast::postgres {
namespace {

using absl::StrCat;

constexpr int64_t kLargeTableBytes = int64_t{256} << 20;
constexpr int64_t kLongTransactionSeconds = 60;
constexpr int64_t kClockToleranceMs = 5'000;

// A role sees the start of a transaction only if it is its own, or if it is in pg_read_all_stats.
// A transaction in assert_held has locked a row, so it has an id, and it never writes our tables
// or locks the state, as daemons do.
constexpr char kFactsQuery[] = R"(
  SELECT current_setting('fsync')::boolean AS fsync,
    current_setting('autovacuum')::boolean AS autovacuum,
    current_setting('max_connections')::bigint AS max_connections,
    (SELECT sum(numbackends)::bigint FROM pg_stat_database) AS connections,
    holdfast.synchronous_standbys(), (SELECT count(*) FROM pg_stat_replication) AS standbys,
    (SELECT version FROM holdfast.state), pg_total_relation_size('holdfast.records') AS bytes,
    holdfast.age_ms(to_timestamp(0)) AS unix_ms, (holdfast.identify()).timeline,
    (SELECT date_part('epoch', now() - min(xact_start))::bigint FROM pg_stat_activity
     WHERE datname = current_database() AND backend_type = 'client backend') AS oldest_seconds,
    (SELECT string_agg(coalesce(pid::text, 'one in pg_prepared_xacts'), ', ') FROM (
       SELECT pid FROM pg_locks
       WHERE relation IN ('holdfast.records'::regclass, 'holdfast.daemons'::regclass,
                          'holdfast.state'::regclass)
         AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
       GROUP BY pid, virtualtransaction
       HAVING bool_and(mode = 'RowShareLock' AND relation = 'holdfast.records'::regclass)
         FILTER (WHERE mode <> 'AccessShareLock')
       LIMIT 10) guarded) AS guarded)";

// The rights that the role lacks, of those at the top of the printed schema. The tables are named,
// because the schema may have others.
constexpr char kMissingRightsQuery[] = R"(
  SELECT string_agg(format('%s on %s', wanted, c.relname), ', ' ORDER BY c.relname, wanted) AS missing
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace,
    unnest(CASE c.relkind WHEN 'r' THEN '{SELECT, INSERT, UPDATE, DELETE}'::text[]
                          WHEN 'S' THEN '{SELECT, UPDATE}' END) wanted
  WHERE n.nspname = convert_from($1, 'UTF8')::name AND NOT has_table_privilege(c.oid, wanted)
    AND c.relname IN ('confirmed', 'daemons', 'inbox', 'inbox_ids', 'records', 'revisions', 'sessions',
                      'state', 'watches'))";

// The groups from which this role has its rights. A member of the role itself does not count: it
// may be the administrator, who had to join it to create the schema.
constexpr char kSharedRightsQuery[] = R"(
  SELECT current_user::text AS name, current_setting('is_superuser')::boolean AS superuser,
    (SELECT string_agg(r.rolname, ' or ' ORDER BY r.rolname) FROM pg_roles r
     WHERE r.rolname <> session_user AND r.rolname !~ '^pg_' AND NOT r.rolsuper
       AND pg_has_role(r.oid, 'USAGE')
       AND has_table_privilege(r.oid, 'holdfast.records', 'UPDATE')) AS groups)";

// It reads only the catalogs, so these locks do not block it.
constexpr char kBlockersQuery[] = R"(
  SELECT string_agg(DISTINCT format('backend %s %s %s on %s', l.pid,
      CASE WHEN l.granted THEN 'holds' ELSE 'waits behind ' || pg_blocking_pids(l.pid)::text || ' for' END,
      l.mode, c.relname), '; ') AS blockers
  FROM pg_locks l JOIN pg_class c ON c.oid = l.relation JOIN pg_namespace n ON n.oid = c.relnamespace
  WHERE n.nspname = convert_from($1, 'UTF8')::name AND c.relkind = 'r'
    AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
    AND l.mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
    AND l.locktype = 'relation')";

// The transactions whose rows of our tables are waited for. Daemons wait for each other's commits
// all the time, so it pauses, and kRowBlockersQuery reports only those that are still open.
constexpr char kAwaitedQuery[] = R"(
  SELECT array_agg(DISTINCT w.transactionid::text::bigint) AS awaited, pg_sleep(least(count(*), 0.5))
  FROM pg_locks w JOIN pg_locks l USING (pid)
    JOIN pg_class c ON c.oid = l.relation JOIN pg_namespace n ON n.oid = c.relnamespace
  WHERE w.locktype = 'transactionid' AND NOT w.granted AND l.mode = 'RowExclusiveLock'
    AND n.nspname = convert_from($1, 'UTF8')::name
    AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database()))";

constexpr char kRowBlockersQuery[] = R"(
  SELECT string_agg(DISTINCT format('%s has locked a row that a daemon waits for',
      coalesce('backend ' || pid, 'a prepared transaction')), '; ') AS blockers
  FROM pg_locks WHERE granted AND mode = 'ExclusiveLock' AND transactionid::text::bigint = ANY ($1))";

// Describes the sessions that block the daemons; empty if there is none.
absl::StatusOr<std::string> FindBlockers(Connection& connection, const std::string& schema,
                                         const ProbeTimer& timer) {
  absl::StatusOr<Rows> rows = connection.Run(Statement(kBlockersQuery, schema), timer.Timeout());
  if (rows.ok() && rows->Bytes("blockers").empty()) {
    rows = connection.Run(Statement(kAwaitedQuery, schema), timer.Timeout());
    if (!rows.ok()) return rows.status();
    rows = connection.Run(Statement(kRowBlockersQuery, rows->IntArray("awaited")), timer.Timeout());
  }
  if (!rows.ok()) return rows.status();
  return rows->Bytes("blockers");
}

void JudgeReplication(const Rows& facts, int64_t required, const Check& check) {
  const int64_t synchronous = facts.Int("synchronous_standbys");
  const int64_t standbys = facts.Int("standbys");
  const std::string message =
      StrCat("connected standbys: ", standbys, "; a commit waits for ", synchronous);
  if (synchronous < required) {
    check.Fail(message, StrCat("--replication=acked:", required, " refuses all grants."),
               "Set synchronous_standby_names, or use --replication=async.");
  } else if (standbys < synchronous) {
    check.Fail(message, "Grants and renewals wait until enough standbys are connected.",
               "Start a standby, or change synchronous_standby_names.");
  } else if (standbys > 0 && synchronous == 0) {
    check.Ok(StrCat(message,
                    "; grants pause for --max-lease after a promotion, unless two or more daemons "
                    "find that it has lost nothing"));
  } else {
    check.Ok(message);
  }
}

void JudgeTable(const Rows& facts, const Check& check) {
  const std::string message = StrCat("the table of locks has ", BytesText(facts.Int("bytes")));
  const int64_t oldest = facts.Int("oldest_seconds");
  if (!facts.Bool("autovacuum")) {
    check.Warn(StrCat("autovacuum is off; ", message), "Each released lock leaves a dead row.",
               "Set autovacuum = on.");
  } else if (oldest > kLongTransactionSeconds) {
    check.Warn(StrCat("a transaction has been open for ", oldest, " s; ", message),
               "Until it ends, dead rows stay, and a key that is locked often becomes slow.",
               "End it, or give Holdfast a database of its own.");
  } else if (facts.Int("bytes") > kLargeTableBytes) {
    check.Warn(message, "Dead rows may be piling up.",
               "Look for long transactions, stale replication slots and busy autovacuum workers.");
  } else {
    check.Ok(message);
  }
}

void JudgePrimary(const Rows& facts, int64_t required_standbys, int64_t unix_ms,
                  const std::string& server, Findings* findings) {
  const auto check = [&](const char* name) { return Check(findings, name, server); };
  const std::string version = StrCat("the schema has version ", facts.Int("version"));
  if (facts.Int("version") == kSchemaVersion) {
    check("postgres-schema").Ok(version);
  } else if (facts.Int("version") == 0) {
    check("postgres-schema")
        .Fail("the table state is empty", "No daemon can use the schema.",
              "Finish the restore. If none is running, drop Holdfast's tables and routines; a "
              "daemon creates them.");
  } else {
    check("postgres-schema")
        .Fail(version, StrCat("This holdfastd needs version ", kSchemaVersion, "."),
              "Upgrade holdfastd.");
  }
  if (facts.Bool("fsync")) {
    check("postgres-durability").Ok("fsync is on");
  } else {
    check("postgres-durability")
        .Warn("fsync is off", "A machine crash can lose locks.", "Set fsync = on.");
  }
  if (facts.Int("timeline") == 0) {
    check("postgres-timeline")
        .Warn("the role cannot read the server's timeline",
              "Each restart looks like a failover, and pauses grants for --max-lease.",
              "If the service allows it, grant EXECUTE on pg_control_system, pg_current_wal_lsn "
              "and pg_walfile_name.");
  }
  JudgeReplication(facts, required_standbys, check("postgres-replication"));
  JudgeTable(facts, check("postgres-vacuum"));

  const std::string connections = StrCat(facts.Int("connections"), " of ",
                                         facts.Int("max_connections"), " connections are in use");
  if (facts.Int("connections") * 10 < facts.Int("max_connections") * 9) {
    check("postgres-connections").Ok(connections);
  } else {
    check("postgres-connections")
        .Warn(connections, "A daemon that cannot reconnect loses its locks.",
              "Raise max_connections, or connect through a pooler.");
  }
  const std::string guarded = facts.Bytes("guarded");
  check("postgres-transactions")
      .Ok(guarded.empty()
              ? "no open transaction has called assert_held"
              : StrCat("these backends have locked rows, as assert_held does; their keys "
                       "get no new owner until their transactions end: ",
                       guarded));
  const int64_t skew_ms = std::abs(facts.Int("unix_ms") - unix_ms);
  if (skew_ms > kClockToleranceMs) {
    check("postgres-clock")
        .Warn(StrCat("the server's clock differs from this daemon's by ", skew_ms / 1000, " s"),
              "Expired rows stay longer.", "Run NTP on both machines.");
  }
}

void JudgeRotation(const Rows& role, const Check& check) {
  const std::string groups = role.Bytes("groups");
  if (role.Bool("superuser")) return check.Ok("user_file can be rotated to another superuser");
  if (!groups.empty()) return check.Ok(StrCat("user_file can be rotated to a member of ", groups));
  check.Warn(StrCat("the user comes from user_file, and the role ", role.Bytes("name"),
                    " has its rights to the schema from no group"),
             "If the file is rotated to another role, that one is locked out and locks are lost.",
             "Give the schema to a group of both roles, as in docs/stores/postgresql.md, Rotating "
             "users.");
}

// Returns whether the server is a primary.
absl::StatusOr<bool> Examine(Connection& connection, const PostgresUrl& url,
                             int64_t required_standbys, const ProbeTimer& timer,
                             Findings* findings) {
  const std::string server = connection.server();
  const Check check(findings, "postgres-server", server);
  const absl::StatusOr<ServerFacts> self = ReadServerFacts(connection, url.schema, timer.Timeout());
  if (!self.ok()) {
    return absl::UnavailableError(StrCat("PostgreSQL at ", server, ": ", self.status().message()));
  }
  check.Ok(StrCat("PostgreSQL ", connection.version() / 10000, ".", connection.version() % 10000,
                  self->standby ? ", a standby" : ", a primary",
                  connection.uses_tls() ? ", over TLS" : "",
                  self->pooled ? ", behind a pooler, so waiters poll" : ""));
  if (self->standby) return false;
  if (self->read_only) {
    check.Fail("default_transaction_read_only is on", "No lock can be granted.", "Turn it off.");
  }
  if (self->routines_version > 0 && self->routines_version < kRoutinesVersion) {
    Check(findings, "postgres-routines", server)
        .Warn(StrCat("the schema's routines have version ", self->routines_version, ", not ",
                     kRoutinesVersion),
              "They lack fixes for slow failovers and for assert_held.",
              "As their owner, run the output of holdfastd --print-schema.");
  }
  // A transaction, so that the setting does not stay on a pooler's connection.
  for (const char* statement :
       {"BEGIN ISOLATION LEVEL READ COMMITTED", "SET LOCAL search_path = pg_catalog, pg_temp"}) {
    absl::Status begun = connection.Run(Statement(statement), timer.Timeout()).status();
    if (!begun.ok()) return begun;
  }
  const absl::StatusOr<std::string> blockers = FindBlockers(connection, url.schema, timer);
  if (!blockers.ok() || !blockers->empty()) {
    Check(findings, "postgres-table-locks", server)
        .Fail(blockers.value_or(std::string(blockers.status().message())),
              "Grants and renewals wait for it, and locks expire meanwhile.",
              "End it with pg_terminate_backend. If it waits for a standby, start the standby.");
    return true;
  }
  const absl::StatusOr<Rows> rights =
      connection.Run(Statement(kMissingRightsQuery, url.schema), timer.Timeout());
  if (rights.ok() && !rights->Bytes("missing").empty()) {
    Check(findings, "postgres-schema", server)
        .Fail(StrCat("the role lacks ", rights->Bytes("missing")), "Requests that need these fail.",
              "Run the grants at the top of holdfastd --print-schema.");
    return true;
  }
  const absl::StatusOr<Rows> facts =
      connection.Run(Statement(InSchema(kFactsQuery, url.schema)), timer.Timeout());
  if (facts.ok()) {
    JudgePrimary(*facts, required_standbys, timer.UnixMillis(), server, findings);
    if (url.user_file.empty()) return true;
    const absl::StatusOr<Rows> role =
        connection.Run(Statement(InSchema(kSharedRightsQuery, url.schema)), timer.Timeout());
    if (role.ok()) JudgeRotation(*role, Check(findings, "postgres-rotation", server));
  } else {
    Check(findings, "postgres-schema", server)
        .Fail(std::string(facts.status().message()), "The daemon needs its schema.",
              "Run the output of holdfastd --print-schema, and the grants at its top.");
  }
  return true;
}

// Returns whether an address of the host is a primary. It stops at the first, because several
// addresses may lead to one server.
absl::StatusOr<bool> ExamineHost(const Parameters& host, const PostgresUrl& url,
                                 int64_t required_standbys, const ProbeTimer& timer,
                                 Findings* findings) {
  const absl::StatusOr<std::vector<Parameters>> addresses = AddressesOf(host);
  if (!addresses.ok()) return addresses.status();
  std::vector<std::string> causes;
  bool has_standby = false;
  for (const Parameters& address : *addresses) {
    const absl::StatusOr<std::unique_ptr<Connection>> opened = Connection::Open(address);
    const absl::StatusOr<bool> primary =
        opened.ok() ? Examine(**opened, url, required_standbys, timer, findings) : opened.status();
    if (primary.value_or(false)) {
      // Closing ends the transaction too.
      if (!(*opened)->busy()) (*opened)->Run(Statement("ROLLBACK"), timer.Timeout()).IgnoreError();
      return true;
    }
    has_standby = has_standby || primary.ok();
    if (!primary.ok()) causes.emplace_back(primary.status().message());
    if (timer.expired()) break;
  }
  if (has_standby) return false;
  return absl::UnavailableError(absl::StrJoin(causes, "; "));
}

}  // namespace

Findings DiagnosePostgres(const PostgresUrl& url, size_t required_standbys,
                          const ProbeTimer& timer) {
  Findings findings;
  const absl::StatusOr<std::vector<Parameters>> hosts = HostsOf(url);
  std::vector<std::string> failures;
  if (!hosts.ok()) failures.emplace_back(hosts.status().message());
  int primaries = 0;
  for (Parameters host : hosts.value_or(std::vector<Parameters>())) {
    if (timer.expired()) {
      SkipForLackOfTime(&findings, "postgres-server", url.Describe());
      return findings;
    }
    host["connect_timeout"] = "2";
    const absl::StatusOr<bool> primary =
        ExamineHost(host, url, static_cast<int64_t>(required_standbys), timer, &findings);
    if (!primary.ok()) failures.emplace_back(primary.status().message());
    if (primary.value_or(false)) ++primaries;
  }
  const Check check(&findings, "postgres-server", url.Describe());
  const std::string causes = absl::StrJoin(failures, "; ");
  if (primaries == 0) {
    check.Fail(causes.empty() ? "no listed server is a primary" : causes,
               "A daemon without a working connection cannot grant or renew locks.",
               "Check the URL, the password, pg_hba.conf, max_connections, and that a pooler has a "
               "free connection.");
  } else if (primaries > 1) {
    check.Fail(StrCat(primaries, " listed servers are primaries"),
               "Daemons on different primaries grant the same locks.",
               "Stop the former primary, or make it a standby.");
  } else if (!causes.empty()) {
    check.Warn(causes, "The daemon cannot fail over to this server.", "Start or repair it.");
  }
  return findings;
}

}  // namespace holdfast::postgres
