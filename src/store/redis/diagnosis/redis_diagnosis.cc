// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/diagnosis/redis_diagnosis.h"

#include <algorithm>
#include <map>
#include <utility>

#include "src/store/redis/diagnosis/collect.h"
#include "src/store/redis/diagnosis/judge_server.h"
#include "src/store/redis/diagnosis/judge_topology.h"

namespace holdfast::redis {
namespace {

struct Primary {
  RedisUrl url;
  int first_slot = 0;
};

void ReportUnusable(Findings* findings, std::string address, const absl::Status& cause) {
  Check(findings, "redis-connection", std::move(address))
      .Fail(std::string(cause.message()), "Locks on this server cannot be granted or renewed.",
            "Repair the server, or correct its address and credentials in --store.");
}

// Returns the primary that most sentinels name, if any does.
std::vector<Primary> AskSentinels(const RedisUrl& url, const ProbeTimer& timer,
                                  DiagnosisSettings* settings, Findings* findings) {
  std::vector<SentinelFacts> sentinels;
  std::vector<RedisAddress> named;
  for (const RedisAddress& address : url.sentinels) {
    if (timer.expired()) {
      SkipForLackOfTime(findings, "sentinel", AddressText(url.At(address)));
      continue;
    }
    RedisAddress primary;
    sentinels.push_back(CollectSentinel(url.SentinelAt(address), timer, &primary));
    if (sentinels.back().connection.ok()) named.push_back(primary);
  }
  JudgeSentinels(sentinels, findings);
  JudgeFailoverTime(sentinels, settings->session_lease, findings);
  if (named.empty()) return {};
  settings->confirms_primary = url.confirm_primary && JudgeConfirmation(sentinels, findings);
  const auto most = std::max_element(named.begin(), named.end(), [&](const auto& a, const auto& b) {
    return std::count(named.begin(), named.end(), a) < std::count(named.begin(), named.end(), b);
  });
  return {{url.At(*most)}};
}

// Each range of CLUSTER SLOTS is: first, last, [host, port, id, [name, value, ...]], replicas.
std::vector<Primary> PrimariesOfSlots(const ProbeReply& slots, const RedisUrl& seed) {
  std::map<std::string, Primary> by_id;
  for (const ProbeReply& range : slots.elements) {
    if (range.elements.size() < 3 || range.elements[2].elements.size() < 3) continue;
    const std::vector<ProbeReply>& node = range.elements[2].elements;
    RedisAddress address{node[0].text.empty() || node[0].text == "?" ? seed.host : node[0].text};
    int first = 0;
    if (!absl::SimpleAtoi(node[1].text, &address.port)) continue;
    if (!absl::SimpleAtoi(range.elements[0].text, &first) || first < 0 || first >= 16384) continue;
    for (size_t i = 0; node.size() > 3 && i + 1 < node[3].elements.size(); i += 2) {
      if (node[3].elements[i].text == "hostname") address.hostname = node[3].elements[i + 1].text;
    }
    Primary& primary =
        by_id.try_emplace(node[2].text, Primary{seed.At(address), first}).first->second;
    primary.url.node = node[2].text;
    primary.first_slot = std::min(primary.first_slot, first);
  }
  std::vector<Primary> primaries;
  primaries.reserve(by_id.size());
  for (auto& [id, primary] : by_id) primaries.push_back(std::move(primary));
  std::sort(primaries.begin(), primaries.end(),
            [](const Primary& a, const Primary& b) { return a.first_slot < b.first_slot; });
  return primaries;
}

// Asks the first seed that responds for the primaries and the cluster's `state`.
std::vector<Primary> AskSeeds(const RedisUrl& url, const ProbeTimer& timer,
                              absl::StatusOr<Fields>* state, Findings* findings) {
  Findings failures;
  for (const RedisAddress& address : url.seeds) {
    const RedisUrl seed = url.At(address);
    auto connection = ProbeConnection::Open(seed, &timer);
    const auto slots =
        connection.ok() ? connection->Call({"CLUSTER", "SLOTS"}) : connection.status();
    if (slots.ok()) {
      *state = AskForFields(*connection, {"CLUSTER", "INFO"});
      return PrimariesOfSlots(*slots, seed);
    }
    ReportUnusable(&failures, AddressText(seed), slots.status());
  }
  *state = absl::UnavailableError("no node can be reached");
  findings->insert(findings->end(), failures.begin(), failures.end());
  return {};
}

}  // namespace

Findings DiagnoseRedis(absl::Span<const RedisUrl> urls, DiagnosisSettings settings,
                       const ProbeTimer& timer) {
  Findings findings;
  std::vector<Primary> primaries;
  absl::StatusOr<Fields> cluster_state;
  if (!urls.front().sentinels.empty()) {
    settings.topology = Topology::kSentinel;
    primaries = AskSentinels(urls.front(), timer, &settings, &findings);
  } else if (!urls.front().seeds.empty()) {
    settings.topology = Topology::kCluster;
    primaries = AskSeeds(urls.front(), timer, &cluster_state, &findings);
  } else {
    settings.topology = urls.size() > 1 ? Topology::kRedlock : Topology::kSingle;
    for (const RedisUrl& url : urls) primaries.push_back({url});
  }

  std::vector<ServerFacts> servers;
  for (const Primary& primary : primaries) {
    if (timer.expired()) {
      SkipForLackOfTime(&findings, "redis-connection", AddressText(primary.url));
      continue;
    }
    const ServerFacts& server =
        servers.emplace_back(CollectServer(primary.url, primary.first_slot, settings, timer));
    if (server.connection.ok()) {
      JudgeServer(server, settings, &findings);
    } else if (settings.topology != Topology::kRedlock) {
      ReportUnusable(&findings, server.address, server.connection);
    }
  }
  if (settings.topology == Topology::kCluster) {
    JudgeCluster(cluster_state, servers, &findings);
    JudgeFailoverTime(servers, settings.session_lease, &findings);
  }
  if (settings.topology == Topology::kRedlock) JudgeRedlock(servers, &findings);
  return findings;
}

}  // namespace holdfast::redis
