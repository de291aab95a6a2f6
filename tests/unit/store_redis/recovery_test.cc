// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/recovery.h"

#include <gtest/gtest.h>

#include <algorithm>

namespace holdfast::redis {
namespace {

bool HasReady(const Recovery::Effects& effects) {
  return std::ranges::any_of(effects, [](const Recovery::Effect& effect) {
    return std::holds_alternative<Recovery::Ready>(effect);
  });
}

TEST(RecoveryTest, OnlyAStartingDaemonWaitsForItsConfirmation) {
  uint64_t last_repeat_id = kFirstRepeatId;
  Recovery recovery({.max_lease = absl::Minutes(1),
                     .no_grace = false,
                     .uses_roster = true,
                     .daemon_id = "a",
                     .instance = 1},
                    &last_repeat_id);
  const BootTime now = BootTime() + absl::Hours(1);
  Recovery::Opened unconfirmed;
  unconfirmed.marker = "marker";
  unconfirmed.entry.max_lease = absl::Minutes(1);
  unconfirmed.roster.response.wanted = 1;
  unconfirmed.roster.vouched_for = absl::Seconds(20);
  unconfirmed.sent = now;
  EXPECT_FALSE(HasReady(recovery.OnOpened(unconfirmed, now)));
  EXPECT_TRUE(HasReady(recovery.OnTimer(Recovery::Timer::kReplicaWait, now)));

  EXPECT_FALSE(HasReady(recovery.OnDisconnected()));
  EXPECT_TRUE(HasReady(recovery.OnOpened(unconfirmed, now)));
  AcquireOp acquire;
  acquire.hold.session = "session";
  EXPECT_TRUE(recovery.Refusal({1, acquire}, now).has_value());
  acquire.operation = operation::TakeOver();
  EXPECT_FALSE(recovery.Refusal({2, acquire}, now).has_value());
}

}  // namespace
}  // namespace holdfast::redis
