// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/diagnosis/judge_ensemble.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/base/durations.h"

namespace holdfast::zookeeper {
namespace {

using absl::StrCat;

constexpr int64_t kShortSessionMillis = 3'000;
constexpr int64_t kManyOutstanding = 500;  // half of globalOutstandingLimit's default
// Daemons rewrite the clock node at least every 15 s, so it may be that old on a correct clock.
constexpr absl::Duration kClockAhead = absl::Seconds(1);
constexpr absl::Duration kClockBehind = absl::Seconds(30);
constexpr char kWhitelistAdvice[] = "Add srvr and conf to 4lw.commands.whitelist.";

// The rest of the line that begins with `label`; empty if there is none.
absl::string_view ValueOf(absl::string_view text, absl::string_view label) {
  for (absl::string_view line : absl::StrSplit(text, '\n')) {
    if (absl::ConsumePrefix(&line, label)) return line;
  }
  return "";
}

int64_t NumberOf(absl::string_view text, absl::string_view label) {
  int64_t number = 0;
  return absl::SimpleAtoi(ValueOf(text, label), &number) ? number : 0;
}

absl::string_view ModeOf(const ServerFacts& server) {
  return server.srvr.ok() ? ValueOf(*server.srvr, "Mode: ") : "";
}

void JudgeLoad(const ServerFacts& server, const Check& check) {
  if (const int64_t queued = NumberOf(*server.srvr, "Outstanding: "); queued >= kManyOutstanding) {
    return check.Warn(StrCat(queued, " requests are queued"),
                      "Renewals wait behind them, and locks are lost if they wait too long.",
                      "Put the transaction log on its own fast disk, or reduce the load.");
  }
  const absl::string_view version = ValueOf(*server.srvr, "Zookeeper version: ");
  check.Ok(StrCat("ZooKeeper ", version.substr(0, version.find_first_of("-,")), ", ",
                  ModeOf(server), ", ", NumberOf(*server.srvr, "Node count: "), " nodes"));
}

void JudgeSessionTimeout(const std::string& conf, const Check& check) {
  const int64_t shortest = NumberOf(conf, "minSessionTimeout=");
  const int64_t longest = NumberOf(conf, "maxSessionTimeout=");
  const std::string message =
      StrCat("session timeouts may be from ", shortest, "ms to ", longest, "ms");
  if (longest < kShortSessionMillis) {
    return check.Warn(message, "A short pause or an election then ends the daemon's session.",
                      "Set maxSessionTimeout to 21000 or more.");
  }
  check.Ok(message);
}

void JudgeConnectionLimit(const ServerFacts& server, const Check& check) {
  const int64_t limit = NumberOf(*server.conf, "maxClientCnxns=");
  const int64_t open = NumberOf(*server.srvr, "Connections: ");
  const std::string message = StrCat(
      "open connections: ", open, "; limit for one address: ", limit == 0 ? "none" : StrCat(limit));
  if (limit == 0 || 10 * open < 9 * limit) return check.Ok(message);
  check.Warn(message, "If they come from one address, its daemons cannot reconnect.",
             "Raise maxClientCnxns.");
}

void JudgeEnsembleSize(const std::string& conf, const Check& check) {
  int voters = 0;
  for (const absl::string_view line : absl::StrSplit(conf, '\n')) {
    if (absl::StartsWith(line, "server.") && !absl::StrContains(line, ":observer")) ++voters;
  }
  voters = std::max(voters, 1);
  const std::string message =
      StrCat("voting servers: ", voters, "; tolerated failures: ", (voters - 1) / 2);
  if (voters % 2 == 1) return check.Ok(message);
  check.Warn(message, "An even number tolerates no more failures than one server fewer.",
             "Run three or five servers.");
}

}  // namespace

bool ServerFacts::may_serve() const {
  if (!srvr.ok()) return absl::IsPermissionDenied(srvr.status());
  return !ModeOf(*this).empty() && ModeOf(*this) != "read-only";
}

void JudgeEnsemble(absl::Span<const ServerFacts> servers, Findings* findings) {
  const auto usable = static_cast<size_t>(std::count_if(
      servers.begin(), servers.end(), [](const auto& server) { return server.may_serve(); }));
  std::vector<std::string> leaders;
  const std::string* any_conf = nullptr;
  for (const ServerFacts& server : servers) {
    const auto check = [&](const char* name) { return Check(findings, name, server.address); };
    const std::string cause(server.srvr.status().message());
    if (!server.may_serve()) {
      ReportMissingVoter(check("zookeeper-server"),
                         server.srvr.ok() ? "it has no quorum, or refuses this connection" : cause,
                         usable, servers.size());
      continue;
    }
    if (!server.srvr.ok()) {
      check("zookeeper-server").Skip(cause, kWhitelistAdvice);
      continue;
    }
    JudgeLoad(server, check("zookeeper-server"));
    if (ModeOf(server) == "leader" || ModeOf(server) == "standalone") {
      leaders.push_back(server.address);
    }
    if (!server.conf.ok()) {
      check("zookeeper-session-timeout")
          .Skip(std::string(server.conf.status().message()), kWhitelistAdvice);
      continue;
    }
    any_conf = &*server.conf;
    JudgeSessionTimeout(*server.conf, check("zookeeper-session-timeout"));
    JudgeConnectionLimit(server, check("zookeeper-connections"));
  }
  if (any_conf != nullptr) JudgeEnsembleSize(*any_conf, Check(findings, "zookeeper-ensemble-size"));
  if (leaders.size() > 1) {
    Check(findings, "zookeeper-split-brain")
        .Fail(StrCat("each of these is a leader or standalone: ", absl::StrJoin(leaders, ", ")),
              "Daemons that connect to different ensembles grant the same key twice.",
              "List each server of one ensemble once in --store.");
  }
}

void JudgeClockNode(const absl::StatusOr<absl::Duration>& offset, Findings* findings) {
  const Check access(findings, "zookeeper-acl");
  const Check clock(findings, "zookeeper-clock");
  const std::string cause(offset.status().message());
  if (absl::IsPermissionDenied(offset.status())) {
    return access.Fail(cause, "Nodes are accessible only with the credentials that created them.",
                       "Give all daemons the same user and password, or use another root path.");
  }
  if (!offset.ok()) {
    access.Skip(cause, "");
    return clock.Skip(cause, "");
  }
  access.Ok("the user may read Holdfast's nodes");
  if (*offset <= kClockAhead && *offset >= -kClockBehind) {
    return clock.Ok("the leader's clock is at most 30s from the daemon's");
  }
  clock.Warn(StrCat("by the last write of any daemon, the leader's clock is ",
                    DurationText(absl::Trunc(absl::AbsDuration(*offset), absl::Seconds(1))),
                    *offset > kClockAhead ? " ahead of" : " behind", " the daemon's"),
             "A starting daemon computes the age of existing locks from wall clocks, so they can "
             "end late.",
             "Run NTP on the servers and the daemons' hosts.");
}

}  // namespace holdfast::zookeeper
