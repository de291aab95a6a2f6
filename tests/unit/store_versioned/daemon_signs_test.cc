// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/daemon_signs.h"

#include <gtest/gtest.h>

namespace holdfast::versioned {
namespace {

TEST(DaemonSigns, ADaemonThatDiedBeforeTheFirstReadIsSilentFromThatReadOn) {
  DaemonSigns signs;
  BootTime now = BootTime() + absl::Hours(1);
  EXPECT_TRUE(signs.Lives("dead", now));
  now = now + 2 * kSignSilence;
  const BootTime end = now + kSignSilence;
  for (int64_t number = 1; now < end; now = now + kSignInterval) {
    signs.Note({{"alive", number++}}, now);
    EXPECT_TRUE(DaemonSigns(signs).Lives("dead", now));  // a copy, because asking is remembered
  }
  EXPECT_FALSE(signs.Lives("dead", now));
  EXPECT_TRUE(signs.Lives("alive", now));
}

}  // namespace
}  // namespace holdfast::versioned
