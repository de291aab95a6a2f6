// SPDX-License-Identifier: Apache-2.0
//
// The short path of apply.lua knows some strings of flags as a whole. If the encoder wrote the same
// flags otherwise, every answer would stay right, and each of these requests take the long way.
#include <gtest/gtest.h>

#include "src/store/redis/protocol/codec.h"
#include "src/store/redis/protocol/request_words.h"

namespace holdfast::redis {
namespace {

AcquireOp Op(bool waits, bool enters, bool beside_others) {
  AcquireOp op;
  op.will_wait = waits;
  op.enters = enters;
  op.others_wait = beside_others;
  return op;
}

TEST(FlagsTest, TheEncoderWritesThoseOfTheShortPathAsItKnowsThem) {
  EXPECT_EQ(FlagsOf(Op(false, false, false)), "");
  EXPECT_EQ(FlagsOf(Op(true, false, false)), short_flags::kWait);
  EXPECT_EQ(FlagsOf(Op(true, true, false)), short_flags::kEnter);
  EXPECT_EQ(FlagsOf(Op(true, false, true)), short_flags::kWaitOthers);
  EXPECT_EQ(FlagsOf(Op(true, true, true)), short_flags::kEnterOthers);
}

TEST(FlagsTest, ANumberFollowsItsLetter) {
  AcquireOp op;
  op.place.number = 12;
  op.mode = Mode::kPermit;
  op.limit = 7;
  op.release_delay = absl::Milliseconds(1500);
  EXPECT_EQ(FlagsOf(op), "F12p7D1500");
}

TEST(FlagsTest, WhoStaysGoesToTheEndInsteadOfLeaving) {
  AcquireOp op;
  op.leaves = true;
  EXPECT_EQ(FlagsOf(op), std::string(1, flag::kLeaves));
  op.stays = true;
  EXPECT_EQ(FlagsOf(op), std::string({flag::kOthersWait, flag::kGoesToEnd}));
}

}  // namespace
}  // namespace holdfast::redis
