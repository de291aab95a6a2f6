// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/protocol/hash_slot.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "src/store/redis/protocol/key_layout.h"

namespace holdfast::redis {
namespace {

TEST(HashSlot, IsWhatRedisSays) {
  EXPECT_EQ(SlotOf("123456789"), 0x31C3);  // the specification's example
  EXPECT_EQ(SlotOf(""), 0);
  EXPECT_EQ(SlotOf("foo"), 12182);
  EXPECT_EQ(SlotOf("somekey"), 11058);
}

TEST(HashSlot, OnlyTheFirstTagCounts) {
  EXPECT_EQ(SlotOf("a{foo}b"), SlotOf("foo"));
  EXPECT_EQ(SlotOf("a{foo}{bar}"), SlotOf("foo"));
  EXPECT_EQ(SlotOf("a{{foo}}"), SlotOf("{foo"));
  EXPECT_NE(SlotOf("a{}{foo}"), SlotOf("foo")) << "an empty one is none";
  EXPECT_NE(SlotOf("a{foo"), SlotOf("foo"));
}

TEST(HashSlot, EachHasATag) {
  for (int slot = 0; slot < kHashSlots; ++slot) {
    ASSERT_EQ(TagOf(slot).size(), kTagBytes);
    ASSERT_EQ(SlotOf(absl::StrCat("p:#line:", TagOf(slot), "default:a{b}")), slot);
  }
}

TEST(HashSlot, WhatLiesBesideALockIsInItsSlot) {
  const KeyLayout layout("holdfast:", 0, "node");
  for (const char* key : {"order-7", "{user-1}/cart", "}{", "{}x", "a{"}) {
    const KeyName name{"default", key};
    const int slot = SlotOf(layout.LockKey(name));
    EXPECT_EQ(layout.LockKey(name), absl::StrCat("holdfast:default:", key));
    EXPECT_EQ(layout.SlotOf(name), slot);
    EXPECT_EQ(SlotOf(layout.LineKey(name)), slot);
    EXPECT_EQ(SlotOf(layout.Channel(name)), slot);
    EXPECT_EQ(SlotOf(layout.OfSlot(slot).state_key()), slot);
    EXPECT_EQ(SlotOf(layout.OfSlot(slot).AliveKey()), slot);
  }
}

TEST(HashSlot, ASingleServerHasNone) {
  const KeyLayout layout("holdfast:");
  EXPECT_EQ(layout.SlotOf({"default", "k"}), kNoSlot);
  EXPECT_EQ(layout.LineKey({"default", "k"}), "holdfast:#line:default:k");
}

}  // namespace
}  // namespace holdfast::redis
