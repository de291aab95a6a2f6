// SPDX-License-Identifier: Apache-2.0
#include "server/diagnosis/judge_fleet.h"

#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/codec/convert.h"
#include "server/diagnosis/judge_losses.h"

namespace holdfast::server {
namespace {

using absl::StrCat;

constexpr size_t kContendedKeysShown = 5;
constexpr absl::Duration kNotableWait = absl::Seconds(1);
constexpr size_t kDeadDaemonsShown = 5;

std::string DaemonLabel(const v1::DaemonInfo& daemon) {
  return StrCat(daemon.daemon_id(), " on ", daemon.host());
}

void JudgeDeadDaemons(const v1::ListDaemonsResponse& list, const Check& check) {
  size_t running = 0;
  std::vector<std::string> dead;
  for (const v1::DaemonInfo& daemon : list.daemons()) {
    if (daemon.state() < v1::DAEMON_STATE_STOPPED) ++running;
    const absl::Duration silence = DurationOf(daemon.since_heartbeat());
    // One that was killed while idle has harmed nobody.
    if (daemon.state() != v1::DAEMON_STATE_DEAD || daemon.holds() == 0 || silence > kRecently) {
      continue;
    }
    dead.push_back(StrCat(DaemonLabel(daemon), " (holds: ", daemon.holds(), ", last heartbeat ",
                          RoundedText(silence), " ago)"));
  }
  const std::string message = StrCat(running, " running on this store");
  if (dead.empty()) return check.Ok(message);
  const size_t count = dead.size();
  dead.resize(std::min(count, kDeadDaemonsShown));
  check.Warn(StrCat(message, "; ", count, " died with locks: ", absl::StrJoin(dead, ", ")),
             "Locks whose clients did not resume stay taken until their leases end.",
             "Run `holdfast daemons`, and look for a crash, an OOM kill or a network fault there.");
}

std::string RiskOfDifference(const std::string& option) {
  if (option == "namespace") return "Clients that set no namespace can hold the same key at once.";
  if (option == "semaphore-limit") {
    return "If limits differ, requests fail at some daemons, and a failover can lose permits.";
  }
  return "The pause and the safety of a failover follow the worst value.";
}

void JudgeSharedSettings(const v1::ListDaemonsResponse& list, const Check& check) {
  // For each option and value, the daemons that have it.
  std::map<std::string, std::map<std::string, std::vector<const v1::DaemonInfo*>>> options;
  size_t running = 0;
  for (const v1::DaemonInfo& daemon : list.daemons()) {
    if (daemon.state() >= v1::DAEMON_STATE_STOPPED) continue;
    ++running;
    for (const auto& [name, value] : daemon.settings()) options[name][value].push_back(&daemon);
  }
  if (const auto limit = options.find("semaphore-limit"); limit != options.end()) {
    for (const v1::DaemonInfo& daemon : list.daemons()) {
      const bool is_fixed = daemon.settings().count(limit->first) == 0;
      if (is_fixed && daemon.state() < v1::DAEMON_STATE_STOPPED)
        limit->second["fixed"].push_back(&daemon);
    }
  }
  std::vector<std::string> same;
  for (const auto& [name, values] : options) {
    if (values.size() == 1) {
      if (const size_t silent = running - values.begin()->second.size(); silent > 0) {
        check.Skip(StrCat("--", name, " is unknown for daemons of an older version: ", silent),
                   "Compare their configurations.");
      } else {
        same.push_back("--" + name);
      }
      continue;
    }
    std::vector<std::string> groups;
    for (const auto& [value, daemons] : values) {
      groups.push_back(StrCat(value, " on ", daemons.size(), " (", DaemonLabel(*daemons.front()),
                              daemons.size() > 1 ? ", ...)" : ")"));
    }
    check.Warn(StrCat("--", name, " differs: ", absl::StrJoin(groups, "; ")),
               RiskOfDifference(name),
               "Unless a rollout is in progress, set the same value on all daemons.");
  }
  if (same.size() == options.size()) {
    check.Ok(StrCat("the same on all running daemons: ", absl::StrJoin(same, ", ")));
  }
}

void JudgeContention(const std::vector<FleetReport::ContendedKey>& keys, const KeyLabel& label,
                     Findings* findings) {
  size_t shown = 0;
  for (const FleetReport::ContendedKey& key : keys) {
    if (key.longest_wait < kNotableWait || shown == kContendedKeysShown) break;
    ++shown;
    const Check check(findings, "contended-keys", label(key.name));
    const std::string message =
        StrCat(key.waiters, " waiting, one for ", RoundedText(key.longest_wait));
    if (key.longest_wait <= kLongWait) {
      check.Ok(message);
    } else {
      check.Warn(message, "Unless it is a standby for a leader, its work is delayed.",
                 "`holdfast doctor KEY` names the holder.");
    }
  }
  if (shown == 0) Check(findings, "contended-keys").Ok("no request has waited for a second");
}

}  // namespace

void JudgeFleet(const absl::StatusOr<FleetReport>& report, const engine::KeyHistory& own_incidents,
                const KeyLabel& label, Findings* findings) {
  const Check daemons(findings, "daemons");
  if (!report.ok()) return daemons.Skip(std::string(report.status().message()), "");
  JudgeDeadDaemons(report->daemons, daemons);
  JudgeSharedSettings(report->daemons, Check(findings, "daemon-settings"));
  JudgeContention(report->contended, label, findings);
  JudgeLosses(report->incidents, own_incidents, label, Check(findings, "losses-elsewhere"));
}

}  // namespace holdfast::server
