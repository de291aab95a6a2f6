// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/diagnosis/judge_topology.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "src/base/durations.h"

namespace holdfast::redis {
namespace {

using absl::StrCat;

constexpr int64_t kLaggingSeconds = 5;
constexpr int64_t kFewestSentinels = 3;
constexpr absl::Duration kElectionTime = absl::Seconds(3);
constexpr char kConfigAdvice[] = "Allow +config|get, or check the setting yourself.";

// From lines such as "slave0:ip=10.0.0.2,port=6379,state=online,offset=42,lag=0".
std::vector<std::string> LaggingReplicas(const Fields& info) {
  std::vector<std::string> lagging;
  for (int i = 0; info.Has(StrCat("slave", i)); ++i) {
    Fields replica;
    for (const absl::string_view pair : absl::StrSplit(info.values.at(StrCat("slave", i)), ',')) {
      replica.values.insert(std::pair<std::string, std::string>(absl::StrSplit(pair, '=')));
    }
    if (replica.Text("state") != "online" || replica.Number("lag") >= kLaggingSeconds) {
      lagging.push_back(StrCat(replica.Text("ip"), ":", replica.Text("port")));
    }
  }
  return lagging;
}

void JudgeReplicas(const ServerFacts& server, const DiagnosisSettings& settings,
                   const Check& check) {
  const Fields& info = *server.info;
  const int64_t replicas = info.Number("connected_slaves");
  const std::string message = StrCat("connected replicas: ", replicas);
  if (info.Text("role") == "slave") {
    return check.Fail("the server is a replica", "A replica accepts no writes.",
                      "Point --store at the primary, or at its sentinels.");
  }
  // INFO has this field only while min-replicas-to-write is in force, which means at least 1.
  const int64_t required = server.config.ok() ? server.config->Number("min-replicas-to-write") : 1;
  if (info.Has("min_slaves_good_slaves") && info.Number("min_slaves_good_slaves") < required) {
    return check.Fail(StrCat(message, "; too few are in sync for min-replicas-to-write"),
                      "Redis refuses all writes, including renewals.",
                      "Restore the replicas, or lower min-replicas-to-write.");
  }
  if (replicas < static_cast<int64_t>(settings.acked_replicas)) {
    return check.Fail(StrCat(message, "; --replication=acked:", settings.acked_replicas),
                      "No grant or renewal can be acknowledged, so held locks will be lost.",
                      "Restore the replicas, or lower --replication.");
  }
  if (replicas == 0 && settings.topology == Topology::kSentinel) {
    return check.Warn(message, "Sentinel has no server to promote.", "Start or repair a replica.");
  }
  if (const std::vector<std::string> lagging = LaggingReplicas(info); !lagging.empty()) {
    return check.Warn(StrCat(message, "; not in sync: ", absl::StrJoin(lagging, ", ")),
                      "A failover to a stale replica pauses grants for the full --max-lease.",
                      "Check the replica's load and its network link.");
  }
  check.Ok(message);
}

void JudgeSplitBrain(const Fields& info, const DiagnosisSettings& settings, const Check& check) {
  const int64_t replicas = info.Number("connected_slaves");
  const auto acked = static_cast<int64_t>(settings.acked_replicas);
  if (acked >= replicas) return check.Ok("every replica acknowledges each grant");
  if (settings.confirms_primary)
    return check.Ok("daemons from 0.5.0 on stop using a primary that they cannot confirm");
  if (settings.topology == Topology::kCluster) {
    return check.Ok("an isolated primary stops; only a forced failover can replace it sooner");
  }
  const std::string all = StrCat("--replication=acked:", replicas);
  if (acked > 0) {
    return check.Warn(
        StrCat("--replication=acked:", acked, " covers only some of the ", replicas, " replicas"),
        "In a partition, the old primary keeps granting with one replica while another is "
        "promoted. A key can then have two holders.",
        StrCat("Set ", all, "."));
  }
  if (info.Has("min_slaves_good_slaves")) {
    return check.Ok("min-replicas-to-write stops an isolated primary");
  }
  check.Warn("replication is asynchronous and min-replicas-to-write is off",
             "A partitioned primary keeps granting after its replica is promoted. A key can then "
             "have two holders.",
             StrCat("Set ", all, " on the daemons, or min-replicas-to-write 1 on the servers."));
}

void JudgeHiddenFailover(const ServerFacts& server, const Check& check) {
  if (server.wait.ok())
    return check.Ok("no replication id, so every replica acknowledges each grant");
  check.Fail(
      StrCat("the server has replicas, no replication id and no WAIT: ", server.wait.message()),
      "A failover can lose a lock undetected. The key then has two holders.",
      "Use a plan that has WAIT, or another store.");
}

// A failover takes up to `failover` if `setting` has this `value`.
void JudgeTimer(absl::string_view setting, absl::Duration value, absl::Duration failover,
                absl::Duration lease, const Check& check) {
  // `holdfast run` survives the shortest outage (docs/failures.md).
  const absl::Duration survived = lease * 11 / 30;
  const std::string message = StrCat(setting, " is ", absl::ToInt64Milliseconds(value));
  if (failover <= survived) return check.Ok(message);
  check.Warn(StrCat(message, ", so a failover can take ", DurationText(failover)),
             StrCat("A lock with a lease of ", DurationText(lease), " is sure to survive only ",
                    DurationText(survived), ". A crash of the primary then stops running jobs."),
             StrCat("Set ", setting, " to 5000 everywhere",
                    lease < absl::Seconds(30) ? ", and use a lease of 30s." : "."));
}

}  // namespace

void JudgeFailoverTime(absl::Span<const SentinelFacts> sentinels, absl::Duration lease,
                       Findings* findings) {
  absl::Duration longest;
  for (const SentinelFacts& sentinel : sentinels) longest = std::max(longest, sentinel.down_after);
  if (longest == absl::ZeroDuration()) return;
  JudgeTimer("down-after-milliseconds", longest, longest + kElectionTime, lease,
             Check(findings, "redis-failover-time"));
}

void JudgeFailoverTime(absl::Span<const ServerFacts> primaries, absl::Duration lease,
                       Findings* findings) {
  absl::Duration longest;
  bool has_replica = false;
  for (const ServerFacts& primary : primaries) {
    has_replica =
        has_replica || (primary.info.ok() && primary.info->Number("connected_slaves") > 0);
    if (!primary.config.ok()) continue;
    longest = std::max(longest, absl::Milliseconds(primary.config->Number("cluster-node-timeout")));
  }
  if (!has_replica) return;
  const Check check(findings, "redis-failover-time");
  if (longest == absl::ZeroDuration()) {
    return check.Skip("cluster-node-timeout cannot be read; it should be 5000", kConfigAdvice);
  }
  // The timeout begins with the next ping, up to half of it later.
  JudgeTimer("cluster-node-timeout", longest, longest * 3 / 2 + kElectionTime, lease, check);
}

void JudgeReplication(const ServerFacts& server, const DiagnosisSettings& settings,
                      Findings* findings) {
  JudgeReplicas(server, settings, Check(findings, "redis-replication", server.address));
  if (HidesFailovers(*server.info)) {
    JudgeHiddenFailover(server, Check(findings, "redis-failover-detection", server.address));
  } else if (server.info->Number("connected_slaves") > 0 &&
             settings.topology != Topology::kRedlock) {
    JudgeSplitBrain(*server.info, settings, Check(findings, "redis-split-brain", server.address));
  }
}

void JudgeSentinels(absl::Span<const SentinelFacts> sentinels, Findings* findings) {
  std::set<std::string> primaries;
  int64_t known = 0;
  for (const SentinelFacts& sentinel : sentinels) {
    if (sentinel.connection.ok()) primaries.insert(sentinel.primary);
    known = std::max(known, sentinel.sentinels);
  }
  for (const SentinelFacts& sentinel : sentinels) {
    const Check check(findings, "sentinel", sentinel.address);
    const std::string cause(sentinel.connection.message());
    const char* const fix = "Repair the sentinel, or correct --store.";
    if (primaries.empty()) {
      check.Fail(cause, "The daemon finds the primary through its sentinels.", fix);
    } else if (!sentinel.connection.ok()) {
      check.Warn(cause, "A failover needs a majority of the sentinels.", fix);
    } else if (absl::IsFailedPrecondition(sentinel.quorum)) {
      check.Warn(std::string(sentinel.quorum.message()), "It cannot start a failover.",
                 "Start the missing sentinels. SENTINEL RESET forgets those that you removed; do "
                 "not run it during a partition.");
    } else if (!sentinel.quorum.ok()) {
      check.Skip(StrCat("quorum unknown: ", sentinel.quorum.message()),
                 "Allow +sentinel|ckquorum.");
    } else {
      check.Ok(StrCat("has a quorum; the primary is ", sentinel.primary));
    }
  }
  const Check group(findings, "sentinel-group");
  if (primaries.size() > 1) {
    group.Warn(StrCat("the sentinels name different primaries: ", absl::StrJoin(primaries, ", ")),
               "Unless a failover is in progress, a daemon that does not confirm the primary may "
               "use the wrong one.",
               "Reconnect or reconfigure the sentinel that names the old primary.");
  } else if (known > 0 && known < kFewestSentinels) {
    group.Warn(StrCat("sentinels that monitor the primary: ", known),
               "With fewer than three, the loss of one prevents a failover, and can keep a new "
               "daemon from serving.",
               "Run three sentinels on separate hosts.");
  }
}

bool JudgeConfirmation(absl::Span<const SentinelFacts> sentinels, Findings* findings) {
  const Check check(findings, "sentinel-confirmation");
  std::set<std::string> down;
  for (const SentinelFacts& sentinel : sentinels) {
    down.insert(sentinel.down.begin(), sentinel.down.end());
    if (sentinel.denial.empty()) continue;
    check.Warn(StrCat("the sentinel at ", sentinel.address, " refuses ", sentinel.denial),
               "Daemons cannot confirm the primary, so they may keep using one that was replaced.",
               "Allow +sentinel|master +sentinel|myid +sentinel|sentinels +sentinel|replicas.");
    return false;
  }
  if (down.empty()) {
    check.Ok("the sentinels allow it, and list no member that is down");
  } else {
    check.Warn(
        StrCat("the sentinels list members that are down: ", absl::StrJoin(down, ", ")),
        "If a majority of the listed sentinels and any listed replica are down together, locks are "
        "lost.",
        "Start them. SENTINEL RESET, on one sentinel at a time, forgets those that you removed; do "
        "not run it during a partition.");
  }
  return true;
}

void JudgeCluster(const absl::StatusOr<Fields>& state, absl::Span<const ServerFacts> primaries,
                  Findings* findings) {
  const Check slots(findings, "cluster-slots");
  if (!state.ok()) {
    slots.Skip(std::string(state.status().message()), "Allow +cluster|info.");
  } else if (const int64_t served = state->Number("cluster_slots_ok"); served < 16384) {
    slots.Fail(StrCat(served, " of 16384 slots are served"),
               "Keys in the other slots cannot be locked.",
               "Restore the failed shard. `redis-cli --cluster check` shows which.");
  } else {
    slots.Ok("all slots are served");
  }
  for (const ServerFacts& primary : primaries) {
    if (!primary.connection.ok()) continue;
    const Check check(findings, "cluster-full-coverage", primary.address);
    if (!primary.config.ok()) {
      check.Skip(std::string(primary.config.status().message()), kConfigAdvice);
    } else if (primary.config->Text("cluster-require-full-coverage") == "yes") {
      check.Warn("cluster-require-full-coverage is yes",
                 "One failed shard stops renewals on all the others.",
                 "Set cluster-require-full-coverage no on every node.");
    } else {
      check.Ok("cluster-require-full-coverage is no");
    }
  }
}

void JudgeRedlock(absl::Span<const ServerFacts> servers, Findings* findings) {
  const auto usable = static_cast<size_t>(std::count_if(
      servers.begin(), servers.end(), [](const auto& server) { return server.connection.ok(); }));
  std::map<std::string, std::string> by_run_id;
  for (const ServerFacts& server : servers) {
    const Check check(findings, "redlock-quorum", server.address);
    if (!server.connection.ok()) {
      ReportMissingVoter(check, std::string(server.connection.message()), usable, servers.size());
      continue;
    }
    const std::string run_id = server.info.ok() ? server.info->Text("run_id") : "";
    const auto [first, is_new] = by_run_id.emplace(run_id, server.address);
    if (is_new || run_id.empty()) continue;
    check.Fail(StrCat("it is the same server as ", first->second),
               "One server would have two votes, so the daemon grants nothing.",
               "List independent servers in --store.");
  }
}

}  // namespace holdfast::redis
