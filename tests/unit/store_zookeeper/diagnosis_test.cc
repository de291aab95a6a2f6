// SPDX-License-Identifier: Apache-2.0
//
// The findings whose faults are slow to plant in a real ensemble.
#include <gtest/gtest.h>

#include "src/store/zookeeper/diagnosis/judge_ensemble.h"
#include "tests/support/findings.h"

namespace holdfast::zookeeper {
namespace {

std::string ProblemsOfServer(const std::string& srvr, const std::string& conf) {
  Findings findings;
  JudgeEnsemble({{"a:2181", srvr, conf + "maxSessionTimeout=40000\n"}}, &findings);
  return testing::ProblemsIn(findings);
}

TEST(ZooKeeperDiagnosisTest, AnOverloadedServer) {
  EXPECT_EQ(
      ProblemsOfServer("Connections: 58\nOutstanding: 900\nMode: leader\n", "maxClientCnxns=60\n"),
      "warning zookeeper-server: 900 requests are queued\n"
      "warning zookeeper-connections: open connections: 58; limit for one address: 60\n");
}

TEST(ZooKeeperDiagnosisTest, AServerWithoutAQuorum) {
  for (const char* srvr :
       {"This ZooKeeper instance is not currently serving requests\n", "Mode: read-only\n"}) {
    EXPECT_EQ(ProblemsOfServer(srvr, ""),
              "error zookeeper-server: it has no quorum, or refuses this connection\n");
  }
}

TEST(ZooKeeperDiagnosisTest, ObserversDoNotVote) {
  EXPECT_EQ(ProblemsOfServer("Mode: follower\n",
                             "server.1=a:1:2:participant\nserver.2=b:1:2:participant\n"
                             "server.3=c:1:2:observer\n"),
            "warning zookeeper-ensemble-size: voting servers: 2; tolerated failures: 0\n");
}

}  // namespace
}  // namespace holdfast::zookeeper
