// SPDX-License-Identifier: Apache-2.0
//
// The findings whose faults are slow to plant in a real etcd.
#include <gtest/gtest.h>

#include "src/store/etcd/diagnosis/judge_members.h"
#include "tests/support/findings.h"

namespace holdfast::etcd {
namespace {

std::string ProblemsOfMember(bool has_leader, int64_t db_mib, int64_t quota_mib) {
  Findings findings;
  JudgeMembers({{"a:2379", MemberStatus{"3.5.0", 1, has_leader, db_mib << 20, quota_mib << 20}}},
               &findings);
  return testing::ProblemsIn(findings);
}

TEST(EtcdDiagnosisTest, ADatabaseNearItsQuota) {
  EXPECT_EQ(ProblemsOfMember(true, 1800, 0),
            "warning etcd-space: the database has 1.8 GiB; the default quota is 2.0 GiB\n");
  EXPECT_EQ(ProblemsOfMember(true, 1800, 8192), "");
  EXPECT_EQ(ProblemsOfMember(true, 3000, 0), "") << "no alarm, so its quota is not the default";
}

TEST(EtcdDiagnosisTest, AMemberWithoutALeader) {
  EXPECT_EQ(ProblemsOfMember(false, 1, 0), "error etcd-member: the member has no leader\n");
}

TEST(EtcdDiagnosisTest, AHiddenStatusDoesNotBlameTheRightsOnThePrefix) {
  Findings findings;
  JudgeMembers({{"a:2379", absl::PermissionDeniedError("grant readwrite")}}, &findings);
  ASSERT_EQ(findings.size(), 1);
  EXPECT_EQ(findings[0].message, "this etcd does not show its status to the store's user");
}

TEST(EtcdDiagnosisTest, AFullDatabaseWhoseStatusIsHidden) {
  Findings findings;
  const absl::Status full =
      absl::ResourceExhaustedError("etcdserver: mvcc: database space exceeded");
  JudgeCluster({"holdfast/", 3, full, 0}, &findings);
  EXPECT_EQ(testing::ProblemsIn(findings),
            "error etcd-space: etcd refuses writes: database space exceeded (NOSPACE)\n");
}

TEST(EtcdDiagnosisTest, AnEvenNumberOfVoters) {
  Findings findings;
  JudgeCluster({"holdfast/", 4, absl::OkStatus(), 0}, &findings);
  EXPECT_EQ(testing::ProblemsIn(findings),
            "warning etcd-cluster-size: voting members: 4; tolerated failures: 1\n");
}

}  // namespace
}  // namespace holdfast::etcd
