// SPDX-License-Identifier: Apache-2.0
#include "server/loop/loss_log.h"

#include <gmock/gmock.h>

namespace holdfast::server {
namespace {

TEST(LossLog, ASummarySpansLossesThatAreReportedOutOfOrder) {
  const BootTime now = BootTime() + absl::Hours(1);
  engine::EventRing incidents(8);
  for (const int age : {2, 0, 1, 5, 4, 3}) {
    engine::HistoryEvent& loss = incidents.Next();
    loss.kind = engine::HistoryEvent::Kind::kLost;
    loss.reason = LossReason::kLeaseExpired;
    loss.at = now - absl::Seconds(age);
  }
  uv_loop_t loop;
  ASSERT_EQ(uv_loop_init(&loop), 0);
  ::testing::internal::CaptureStdout();
  LossLog(&loop, &incidents).Poll(now);
  EXPECT_THAT(::testing::internal::GetCapturedStdout(), ::testing::HasSubstr("locks=6 within=5s"));
  uv_run(&loop, UV_RUN_DEFAULT);
  EXPECT_EQ(uv_loop_close(&loop), 0);
}

}  // namespace
}  // namespace holdfast::server
