// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/diagnosis/zookeeper_diagnosis.h"

#include "src/store/zookeeper/diagnosis/four_letter_word.h"
#include "src/store/zookeeper/diagnosis/judge_ensemble.h"
#include "src/store/zookeeper/diagnosis/probe_session.h"

namespace holdfast::zookeeper {

Findings DiagnoseZooKeeper(const ZooKeeperUrl& url, const ProbeTimer& timer) {
  Findings findings;
  std::vector<ServerFacts> servers;
  const ServerAddress* serving = nullptr;
  for (const ServerAddress& address : url.servers) {
    if (timer.expired()) {
      SkipForLackOfTime(&findings, "zookeeper-server", address.ToString());
      continue;
    }
    ServerFacts& server = servers.emplace_back();
    server.address = address.ToString();
    server.srvr = SendFourLetterWord(address, "srvr", timer);
    if (!server.may_serve()) continue;
    server.conf = SendFourLetterWord(address, "conf", timer);
    serving = &address;
  }
  JudgeEnsemble(servers, &findings);
  if (serving != nullptr) JudgeClockNode(ReadClockNode(url, *serving, timer), &findings);
  return findings;
}

}  // namespace holdfast::zookeeper
