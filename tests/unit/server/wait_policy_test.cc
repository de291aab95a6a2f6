// SPDX-License-Identifier: Apache-2.0
#include "server/loop/wait_policy.h"

#include <gtest/gtest.h>

namespace holdfast::server {
namespace {

// How many opportunities the policy skips before it waits again.
int Skips(WaitPolicy& policy, bool distant) {
  int skips = 0;
  while (!policy.ShouldWait(distant, /*overlaps=*/false)) ++skips;
  return skips;
}

TEST(WaitPolicyTest, AlwaysWaitsForANearbyStore) {
  WaitPolicy policy;
  for (int i = 0; i < 100; ++i) {
    ASSERT_TRUE(policy.ShouldWait(/*distant=*/false, /*overlaps=*/i % 2 == 0));
    policy.OnWaited(/*responded=*/true);
  }
}

TEST(WaitPolicyTest, TimeoutsDoubleTheSkipsUpToALimitAndAResponseResetsThem) {
  WaitPolicy policy;
  for (const int skips : {2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 1024}) {
    policy.OnWaited(/*responded=*/false);
    EXPECT_EQ(Skips(policy, /*distant=*/false), skips);
  }
  policy.OnWaited(/*responded=*/true);
  EXPECT_EQ(Skips(policy, /*distant=*/false), 0);
  policy.OnWaited(/*responded=*/false);
  EXPECT_EQ(Skips(policy, /*distant=*/false), 2);
}

TEST(WaitPolicyTest, DoesNotWaitForADistantStoreWhileRequestsOverlap) {
  WaitPolicy policy;
  for (int i = 0; i < 100; ++i) {
    ASSERT_FALSE(policy.ShouldWait(/*distant=*/true, /*overlaps=*/i % 2 == 0));
  }
  EXPECT_LT(Skips(policy, /*distant=*/true), 20);
}

TEST(WaitPolicyTest, LooksForOverlapsAfterBothAcquiresAndReleases) {
  WaitPolicy policy;
  int skipped_even = 0;
  int skipped_odd = 0;
  for (int i = 0; i < 100; ++i) {
    if (policy.ShouldWait(/*distant=*/true, /*overlaps=*/false)) continue;
    ++(i % 2 == 0 ? skipped_even : skipped_odd);
  }
  EXPECT_GT(skipped_even, 0);
  EXPECT_GT(skipped_odd, 0);
  EXPECT_LT(skipped_even + skipped_odd, 10);
}

}  // namespace
}  // namespace holdfast::server
