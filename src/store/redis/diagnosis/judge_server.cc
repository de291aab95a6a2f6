// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/diagnosis/judge_server.h"

#include <algorithm>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "src/base/durations.h"
#include "src/store/redis/diagnosis/judge_topology.h"

namespace holdfast::redis {
namespace {

using absl::StrCat;

constexpr absl::Duration kSlowRoundTrip = absl::Milliseconds(100);
constexpr absl::Duration kLargeClockOffset = absl::Seconds(1);

bool IsNearlyFull(int64_t used, int64_t limit) { return limit > 0 && used >= limit - limit / 10; }

void JudgeConnection(const ServerFacts& server, const Check& check) {
  const Fields info = server.info.value_or(Fields());
  const std::string product = info.Has("valkey_version")
                                  ? StrCat("Valkey ", info.Text("valkey_version"))
                                  : StrCat("Redis ", info.Text("redis_version"));
  const std::string round_trip =
      absl::FormatDuration(absl::Trunc(server.round_trip, absl::Microseconds(10)));
  if (IsNearlyFull(info.Number("connected_clients"), info.Number("maxclients"))) {
    return check.Warn(StrCat(info.Text("connected_clients"), " of ", info.Text("maxclients"),
                             " client connections are in use"),
                      "A daemon that cannot reconnect loses its locks.", "Raise maxclients.");
  }
  if (server.round_trip > kSlowRoundTrip) {
    return check.Warn(StrCat("a round trip takes ", round_trip),
                      "Every acquire, renewal and release waits that long.",
                      "Check SLOWLOG GET and the network, or move the daemon closer.");
  }
  check.Ok(StrCat(server.info.ok() ? product : "reachable", ", round trip ", round_trip));
}

void JudgeEviction(const Fields& info, Topology topology, const Check& check) {
  const std::string policy = info.Text("maxmemory_policy");
  if (policy.empty()) return check.Skip("the server does not report maxmemory-policy", "");
  const std::string message = StrCat("maxmemory-policy is ", policy);
  if (policy == "noeviction") return check.Ok(message);
  const char* const why = topology == Topology::kCluster && policy.starts_with("allkeys")
                              ? "On a cluster, this policy can evict every trace of a held lock. "
                                "The key then has two holders."
                              : "Redis can evict a held lock, which its holder then loses. Locks "
                                "have an expiry, so the "
                                "volatile-* policies evict them too.";
  const char* const fix = "Set maxmemory-policy noeviction, or use a Redis that is not a cache.";
  if (info.Number("maxmemory") == 0) {
    return check.Warn(StrCat(message, "; it takes effect once maxmemory is set"), why, fix);
  }
  check.Fail(StrCat(message, "; ", info.Number("evicted_keys"), " keys were evicted"), why, fix);
}

void JudgeMemory(const Fields& info, const Check& check) {
  const int64_t used = info.Number("used_memory") - info.Number("mem_not_counted_for_evict");
  const int64_t limit = info.Number("maxmemory");
  if (limit == 0) return check.Ok(StrCat(BytesText(used), " used, no limit"));
  const std::string message = StrCat(BytesText(used), " of ", BytesText(limit), " used");
  const char* const why = "At maxmemory, Redis refuses new locks or evicts keys.";
  const char* const fix = "Raise maxmemory or delete other data.";
  if (used >= limit) return check.Fail(message, why, fix);
  if (IsNearlyFull(used, limit)) return check.Warn(message, why, fix);
  check.Ok(message);
}

void JudgeDatabase(const ServerFacts& server, const DiagnosisSettings& settings,
                   const Check& check) {
  if (server.foreign_keys < kManyKeys) return check.Ok("listings scan few keys of other programs");
  check.Warn(StrCat("the database has about ", server.foreign_keys / 1000 * 1000,
                    " keys of other programs"),
             "`holdfast ls`, `top`, the console and each new prefix watch scan all of them.",
             settings.topology == Topology::kCluster
                 ? "Give Holdfast a cluster of its own."
                 : "Give Holdfast a database of its own, such as /1 in --store. Stop all daemons "
                   "for the change: those on different databases do not exclude each other.");
}

void JudgePersistence(const ServerFacts& server, const Check& check) {
  const Fields& info = *server.info;
  for (const char* field : {"rdb_last_bgsave_status", "aof_last_write_status"}) {
    if (info.Text(field) != "err") continue;
    return check.Fail(StrCat("the last write to disk failed (", field, ":err)"),
                      "By default Redis then refuses all writes, including renewals.",
                      "Free disk space or correct the permissions of Redis's directory.");
  }
  if (info.Number("aof_enabled") == 1) return check.Ok("appendonly is on");
  const bool no_snapshots = server.config.ok() && server.config->Text("save").empty();
  check.Ok(StrCat(no_snapshots ? "no persistence" : "appendonly is off",
                  ": a restart can lose sessionless locks, and sessions reclaim theirs"));
}

void JudgePermissions(const ServerFacts& server, const DiagnosisSettings& settings,
                      const Check& check) {
  if (!server.denied.ok()) return check.Skip(std::string(server.denied.status().message()), "");
  const std::vector<std::string>& denied = *server.denied;
  if (denied.empty()) return check.Ok("the user may run the commands that Holdfast needs");
  const std::string message = StrCat("the user may not run ", absl::StrJoin(denied, ", "));
  const bool only_channels = std::all_of(denied.begin(), denied.end(), [](const auto& command) {
    return absl::EndsWith(command, "PUBLISH") || absl::EndsWith(command, "SUBSCRIBE");
  });
  if (only_channels) {
    return check.Warn(message, "Without notifications, waiters poll and `holdfast watch` fails.",
                      StrCat("Run ACL SETUSER USER &", settings.prefix, "* +@pubsub."));
  }
  check.Fail(message, "Lock operations that need these commands fail.",
             StrCat("Run ACL SETUSER USER ~", settings.prefix, "* &", settings.prefix,
                    "* +@all -@dangerous -@admin +info."));
}

void JudgeClock(const absl::StatusOr<absl::Duration>& offset, const Check& check) {
  if (!offset.ok()) return check.Skip(std::string(offset.status().message()), "Allow TIME.");
  const std::string message =
      StrCat("the server's clock is ", absl::ToInt64Milliseconds(absl::AbsDuration(*offset)), "ms ",
             *offset < absl::ZeroDuration() ? "behind" : "ahead of", " the daemon's");
  if (absl::AbsDuration(*offset) <= kLargeClockOffset) return check.Ok(message);
  check.Warn(message,
             "Redis expires keys by its wall clock. A step that corrects it, or a failover to a "
             "server with another time, can end leases early.",
             "Run NTP on both hosts, and let it slew the clock instead of stepping it.");
}

void JudgeDaemonSettings(const ServerFacts& server, const DiagnosisSettings& settings,
                         const Check& check) {
  if (!server.other_prefixes.empty()) {
    check.Warn(
        StrCat("other daemons use --redis-prefix '", absl::StrJoin(server.other_prefixes, "', '"),
               "'; this one uses '", settings.prefix, "'"),
        "Daemons with different prefixes do not exclude each other.",
        "Use one prefix. Separate unrelated applications by namespace or by database.");
  }
  if (!server.max_leases.ok()) {
    return check.Skip(std::string(server.max_leases.status().message()), "");
  }
  std::set<std::string> others;
  for (const absl::Duration lease : *server.max_leases) {
    if (lease != settings.max_lease) others.insert(DurationText(lease));
  }
  const std::string own = DurationText(settings.max_lease);
  if (others.empty())
    return check.Ok(StrCat("no daemon is known to differ from --max-lease=", own));
  check.Warn(StrCat("other daemons use --max-lease ", absl::StrJoin(others, ", "),
                    "; this one uses ", own),
             "A grace period must cover the longest lease of any daemon. After data loss, a "
             "daemon that has just started knows only its own.",
             "Set the same --max-lease on all daemons.");
}

}  // namespace

void JudgeServer(const ServerFacts& server, const DiagnosisSettings& settings, Findings* findings) {
  const auto check = [&](const char* name) { return Check(findings, name, server.address); };
  JudgeConnection(server, check("redis-connection"));
  if (server.info.ok()) {
    JudgeEviction(*server.info, settings.topology, check("redis-eviction-policy"));
    JudgePersistence(server, check("redis-persistence"));
    JudgeMemory(*server.info, check("redis-memory"));
    JudgeDatabase(server, settings, check("redis-database"));
    JudgeReplication(server, settings, findings);
  } else {
    const std::string cause(server.info.status().message());
    check("redis-info")
        .Warn(cause, "Holdfast detects restarts and failovers with INFO.", "Allow it (+info).");
    for (const char* name : {"redis-eviction-policy", "redis-persistence", "redis-memory",
                             "redis-database", "redis-replication"}) {
      check(name).Skip(cause, "Allow it (+info).");
    }
  }
  JudgePermissions(server, settings, check("redis-acl"));
  JudgeClock(server.clock_offset, check("redis-clock"));
  JudgeDaemonSettings(server, settings, check("daemon-settings"));
}

}  // namespace holdfast::redis
