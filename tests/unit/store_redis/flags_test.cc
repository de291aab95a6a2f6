// SPDX-License-Identifier: Apache-2.0
//
// The short path of apply.lua knows some strings of flags as a whole. If the encoder wrote the same
// flags otherwise, every answer would stay right, and each of these requests take the long way.
#include <gtest/gtest.h>

#include "src/store/redis/protocol/codec.h"
#include "src/store/redis/protocol/request_words.h"

namespace holdfast::redis {
namespace {

AcquireOp Op(QueueAction queue, bool others_wait) {
  AcquireOp op;
  op.operation = operation::Acquire{{.queue = queue, .others_wait = others_wait}};
  return op;
}

TEST(FlagsTest, TheEncoderWritesThoseOfTheShortPathAsItKnowsThem) {
  EXPECT_EQ(FlagsOf(Op(QueueAction::kNone, false)), "");
  EXPECT_EQ(FlagsOf(Op(QueueAction::kWait, false)), short_flags::kWait);
  EXPECT_EQ(FlagsOf(Op(QueueAction::kEnqueue, false)), short_flags::kEnter);
  EXPECT_EQ(FlagsOf(Op(QueueAction::kWait, true)), short_flags::kWaitOthers);
  EXPECT_EQ(FlagsOf(Op(QueueAction::kEnqueue, true)), short_flags::kEnterOthers);
}

TEST(FlagsTest, ANumberFollowsItsLetter) {
  AcquireOp op;
  op.attempt()->place.number = 12;
  op.mode = Mode::kPermit;
  op.limit = 7;
  op.release_delay = absl::Milliseconds(1500);
  EXPECT_EQ(FlagsOf(op), "F12p7D1500");
}

TEST(FlagsTest, WhoStaysGoesToTheEndInsteadOfLeaving) {
  EXPECT_EQ(FlagsOf(Op(QueueAction::kDequeue, false)), "weL");
  EXPECT_EQ(FlagsOf(Op(QueueAction::kRequeue, false)), "wetZ");
}

}  // namespace
}  // namespace holdfast::redis
