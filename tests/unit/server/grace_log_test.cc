// SPDX-License-Identifier: Apache-2.0
#include "server/loop/grace_log.h"

#include <gmock/gmock.h>

namespace holdfast::server {
namespace {

using ::testing::HasSubstr;

// Returns what was logged.
std::string Report(GraceLog& log, double at, double remaining, const std::string& reason) {
  ::testing::internal::CaptureStdout();
  log.Report(absl::Seconds(remaining), reason, "store:", BootTime() + absl::Seconds(at));
  return ::testing::internal::GetCapturedStdout();
}

TEST(GraceLog, AnotherEstimateOfTheSameEndIsNotLogged) {
  GraceLog log;
  EXPECT_THAT(Report(log, 100, 15, "data loss"), HasSubstr("another 15s: data loss"));
  EXPECT_THAT(Report(log, 101, 14, "replica"), HasSubstr("another 14s: replica"));
  EXPECT_EQ(Report(log, 102, 13.2, "data loss"), "");
  EXPECT_EQ(Report(log, 103, 11.8, "replica"), "");
}

TEST(GraceLog, AnExtensionAndTheNextPeriodAreLogged) {
  GraceLog log;
  Report(log, 100, 15, "data loss");
  EXPECT_THAT(Report(log, 105, 15, "data loss"), HasSubstr("another 15s"));
  EXPECT_THAT(Report(log, 106, 0, ""), HasSubstr("has ended"));
  EXPECT_THAT(Report(log, 107, 5, "data loss"), HasSubstr("another 5s"));
}

}  // namespace
}  // namespace holdfast::server
