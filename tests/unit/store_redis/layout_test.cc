// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/layout.h"

#include <gtest/gtest.h>

namespace holdfast::redis {
namespace {

BootTime AtSecond(int seconds) { return BootTime() + absl::Seconds(seconds); }

Layout TwoShards() {
  return {{{"a", 11, 0, 1, AtSecond(100)}, {"b", 22, 5, 1, {}}}, AtSecond(200)};
}

TEST(LayoutRecord, AgesSurviveAnotherClock) {
  const std::optional<Layout> read =
      DecodeLayout(EncodeLayout(TwoShards(), AtSecond(300)), AtSecond(1300));
  ASSERT_TRUE(read.has_value());
  EXPECT_EQ(read, (Layout{{{"a", 11, 0, 1, AtSecond(1100)}, {"b", 22, 5, 1, {}}}, AtSecond(1200)}));
}

TEST(LayoutRecord, OtherTextIsNoLayout) {
  for (const char* text : {"", "x", "-1", "1\na 1 2 3", "1\na 1 2 3 x"}) {
    EXPECT_FALSE(DecodeLayout(text, AtSecond(1)).has_value()) << text;
  }
}

TEST(LayoutRecord, WhatChangedUnseenHappenedNow) {
  const BootTime now = AtSecond(900);
  const Layout::Primary b{"b", 22, 5, 1, {}};
  const struct {
    const char* what;
    std::vector<Layout::Primary> current;
    BootTime first_moved_at;
    BootTime lost_at;
  } cases[] = {
      {"nothing", {{"a", 11, 0, 1, {}}, b}, AtSecond(100), AtSecond(200)},
      {"a reshard", {{"a", 12, 0, 1, {}}, b}, now, AtSecond(200)},
      {"keys were migrated", {{"a", 11, 1, 1, {}}, b}, now, AtSecond(200)},
      {"a new shard", {{"c", 33, 0, 0, {}}, {"a", 12, 1, 1, {}}, b}, now, AtSecond(200)},
      {"slots were assigned", {{"a", 12, 0, 2, {}}, b}, now, now},
      {"a shard is gone", {{"a", 12, 0, 1, {}}}, now, now},
      {"a failover", {{"c", 11, 0, 0, {}}, b}, now, now},
  };
  for (const auto& one : cases) {
    const Layout inherited = Inherit({.primaries = one.current}, TwoShards(), now);
    EXPECT_EQ(inherited.primaries[0].moved_at, one.first_moved_at) << one.what;
    EXPECT_EQ(inherited.lost_at, one.lost_at) << one.what;
  }
}

}  // namespace
}  // namespace holdfast::redis
