// SPDX-License-Identifier: Apache-2.0
//
// The findings whose faults are slow to plant in real servers.
// tests/e2e/operations/doctor_redis_test.py has the others.
#include <gtest/gtest.h>

#include "src/store/redis/diagnosis/judge_server.h"
#include "src/store/redis/diagnosis/judge_topology.h"
#include "tests/support/findings.h"

namespace holdfast::redis {
namespace {

class RedisDiagnosisTest : public ::testing::Test {
 protected:
  RedisDiagnosisTest() {
    server_.address = "a:6379";
    server_.info = Fields{{{"maxmemory_policy", "noeviction"}, {"run_id", "1"}}};
  }

  std::string Problems(const DiagnosisSettings& settings = {}) const {
    Findings findings;
    JudgeServer(server_, settings, &findings);
    return testing::ProblemsIn(findings);
  }

  ServerFacts server_;
};

TEST_F(RedisDiagnosisTest, ASlowOrCrowdedServer) {
  EXPECT_EQ(Problems(), "");
  server_.round_trip = absl::Milliseconds(150);
  EXPECT_EQ(Problems(), "warning redis-connection: a round trip takes 150ms\n");
  server_.info->values.insert({{"connected_clients", "95"}, {"maxclients", "100"}});
  EXPECT_EQ(Problems(), "warning redis-connection: 95 of 100 client connections are in use\n");
}

TEST_F(RedisDiagnosisTest, MissingAndLaggingReplicas) {
  EXPECT_EQ(Problems({"", {}, 0, Topology::kSentinel}),
            "warning redis-replication: connected replicas: 0\n");
  server_.info->values.insert({{"connected_slaves", "3"},
                               {"slave0", "ip=b,port=1,state=online,offset=9,lag=1"},
                               {"slave1", "ip=c,port=1,state=online,offset=2,lag=30"},
                               {"slave2", "ip=d,port=1,state=wait_bgsave,offset=0,lag=0"}});
  EXPECT_EQ(Problems({"", {}, 3, Topology::kSentinel}),
            "warning redis-replication: connected replicas: 3; not in sync: c:1, d:1\n");
}

TEST_F(RedisDiagnosisTest, TooFewSentinelsWithoutAQuorum) {
  Findings findings;
  JudgeSentinels(
      {{"s:1", absl::OkStatus(), "a:6379", absl::FailedPreconditionError("NOQUORUM"), 2}},
      &findings);
  EXPECT_EQ(testing::ProblemsIn(findings),
            "warning sentinel: NOQUORUM\n"
            "warning sentinel-group: sentinels that monitor the primary: 2\n");
}

TEST_F(RedisDiagnosisTest, ARedlockServerUnderTwoNames) {
  Findings findings;
  JudgeRedlock({server_, server_}, &findings);
  EXPECT_EQ(testing::ProblemsIn(findings),
            "error redlock-quorum: it is the same server as a:6379\n");
}

}  // namespace
}  // namespace holdfast::redis
