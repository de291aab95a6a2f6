// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/heartbeats.h"

#include <gtest/gtest.h>

namespace holdfast::versioned {
namespace {

TEST(Heartbeats, ADaemonThatDiedBeforeTheFirstReadIsSilentFromThatReadOn) {
  Heartbeats heartbeats;
  BootTime now = BootTime() + absl::Hours(1);
  EXPECT_TRUE(heartbeats.IsAlive("dead", now));
  now = now + 2 * kHeartbeatTimeout;
  const BootTime end = now + kHeartbeatTimeout;
  for (int64_t number = 1; now < end; now = now + kHeartbeatInterval) {
    heartbeats.Note({{"alive", number++}}, now);
    EXPECT_TRUE(
        Heartbeats(heartbeats).IsAlive("dead", now));  // a copy, because asking is remembered
  }
  EXPECT_FALSE(heartbeats.IsAlive("dead", now));
  EXPECT_TRUE(heartbeats.IsAlive("alive", now));
}

}  // namespace
}  // namespace holdfast::versioned
