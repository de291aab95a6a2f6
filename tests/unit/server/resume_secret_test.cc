// SPDX-License-Identifier: Apache-2.0
#include "server/session/resume_secret.h"

#include "server/process/random_ids.h"
#include "src/base/epoch.h"

#include <gtest/gtest.h>

namespace holdfast::server {
namespace {

RandomIds ids;

TEST(ResumeSecret, IsReadBackByWhoKnowsTheSessionsId) {
  const ResumeSecret secret = NewResumeSecret(ids);
  const std::optional<ResumeSecret> read = ReadResumeSecret(secret.Encode(), secret.SessionId());
  ASSERT_TRUE(read.has_value());
  EXPECT_EQ(read->epoch, secret.epoch);
  EXPECT_EQ(read->OwnerOf("c1"), secret.OwnerOf("c1"));
  EXPECT_NE(read->OwnerOf("c1"), secret.OwnerOf("c2"));
}

TEST(ResumeSecret, IsNobodyElses) {
  const ResumeSecret secret = NewResumeSecret(ids);
  const ResumeSecret other = NewResumeSecret(ids);
  EXPECT_NE(secret.SessionId(), other.SessionId());
  EXPECT_FALSE(ReadResumeSecret(other.Encode(), secret.SessionId()).has_value());
  EXPECT_FALSE(ReadResumeSecret("", secret.SessionId()).has_value());
  EXPECT_FALSE(ReadResumeSecret(secret.Encode() + "x", secret.SessionId()).has_value());
}

TEST(ResumeSecret, NoSessionIdLooksLikeACommandLineOption) {
  // One digest in 64 starts with a hyphen.
  for (int i = 0; i < 2000; ++i) {
    ASSERT_NE(NewResumeSecret(ids).SessionId().front(), '-');
    ASSERT_NE(NewResumeSecret(ids, "ann").SessionId().front(), '-');
  }
}

TEST(ResumeSecret, OffersAnEpochAboveEveryAttemptWithThePreviousSecret) {
  // Older releases issued odd epochs too.
  for (const uint64_t epoch : {NewResumeSecret(ids).epoch, uint64_t{98'765'432'109'877}}) {
    const ResumeSecret offered = ResumeSecret{"", epoch}.Next(ids);
    EXPECT_GE(CleanupEpoch(TentativeEpoch(epoch)), epoch);
    EXPECT_GT(offered.epoch, TentativeEpoch(epoch));
    EXPECT_FALSE(IsTentative(offered.epoch));
  }
}

}  // namespace
}  // namespace holdfast::server
