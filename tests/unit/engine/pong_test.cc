// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include "tests/unit/engine/engine_rig.h"

namespace holdfast::engine {
namespace {

// How far a pong extends the hold; 0: not at all.
absl::Duration ExtensionOf(EngineRig& rig, const Grant& grant) {
  rig.Tell(1, Ping{});
  const Pong pong = rig.Find<Pong>(1).value_or(Pong());
  for (const LeaseClassValidity& entry : pong.classes) {
    if (entry.lease_class == grant.lease_class) return entry.valid_for - entry.safety_margin;
  }
  return absl::ZeroDuration();
}

TEST(Pongs, AShortLeaseDoesNotLimitALongOne) {
  EngineRig rig;
  rig.Open(1);
  const Grant long_one = rig.Take(1, rig.MakeAcquire("a"));
  Acquire brief = rig.MakeAcquire("b");
  brief.lease = absl::Seconds(1);
  const Grant short_one = rig.Take(1, brief);
  for (int i = 0; i < 200; ++i) {
    rig.Pass(absl::Milliseconds(333));
    ASSERT_GT(ExtensionOf(rig, long_one), absl::Seconds(19));
    ASSERT_GT(ExtensionOf(rig, short_one), absl::Milliseconds(600));
    ASSERT_LE(rig.Find<Pong>(1)->valid_for, absl::Seconds(1))
        << "released clients apply it to both";
  }
}

TEST(Pongs, TheLastLeaseBeforeTheMaxHoldIsReported) {
  EngineRig rig;
  rig.Open(1, absl::Minutes(1));
  Acquire acquire = rig.MakeAcquire("k");
  acquire.max_hold = absl::Seconds(35);
  const Grant grant = rig.Take(1, acquire);
  rig.Pass(absl::Seconds(11));
  EXPECT_EQ(ExtensionOf(rig, grant), absl::Seconds(24) - SafetyMargin(absl::Seconds(30)));
}

TEST(Pongs, TheSessionsMarginFollowsItsTtl) {
  EngineOptions options;
  options.max_lease = absl::Minutes(10);
  EngineRig rig(options);
  OpenSession open;
  open.lease = absl::Minutes(6);
  rig.OpenAs(1, open);
  EXPECT_EQ(rig.Find<SessionOpened>(1)->safety_margin, absl::Milliseconds(210));
}

}  // namespace
}  // namespace holdfast::engine
