// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/protocol/known_records.h"

#include <gtest/gtest.h>

namespace holdfast::redis {
namespace {

constexpr int64_t kGranted = 1'790'000'000'000;

TEST(KnownRecordsTest, TheRecordReadsAsItStandsInRedis) {
  const KnownRecord record{.granted = kGranted, .lease = 30'000, .max_hold = 180'000, .fields = 4};
  const auto join = [](const auto&... parts) { return absl::StrCat(parts...); };
  EXPECT_EQ(record.Spell({{"default", "k"}, "owner", "id", "session", 7}, join),
            "1\x1f"
            "1790000000000\x1f"
            "030000\x1f"
            "180000\x1f"
            "0\x1f"
            "7\x1f"
            "session");
}

TEST(KnownRecordsTest, ItAllowsNoDeadlineBehindItsEnd) {
  const KnownRecord record{.granted = kGranted, .lease = 30'000, .max_hold = 60'000, .fields = 4};
  EXPECT_TRUE(record.Allows(kGranted + 30'000));
  EXPECT_FALSE(record.Allows(kGranted + 30'001));
}

TEST(KnownRecordsTest, ANoteSaysAllOfIt) {
  const KnownRecord record = KnownRecord::Of(kGranted, 30'000, kGranted + 180'000, 5);
  const KnownRecord same = KnownRecord::From(record.Note());
  EXPECT_EQ(same.granted, kGranted);
  EXPECT_EQ(same.lease, 30'000u);
  EXPECT_EQ(same.max_hold, 180'000u);
  EXPECT_EQ(same.fields, 5);
  EXPECT_FALSE(KnownRecord::From({}).Allows(1));
}

TEST(KnownRecordsTest, WhatCannotBeKnownIsForgotten) {
  KnownRecords records;
  records.Learn("id", KnownRecord::Of(kGranted, 5, 0, 4));
  EXPECT_EQ(records.Find("id").lease, 5u);
  EXPECT_EQ(records.Find("other").granted, 0);
  records.Learn("id", KnownRecord::Of(/*granted=*/0, 0, 0, 0));
  EXPECT_EQ(records.size(), 0u);
  records.Learn("id", KnownRecord::Of(kGranted, int64_t{1} << 40, 0, 4));
  EXPECT_EQ(records.size(), 0u);
  records.Learn("id", KnownRecord::Of(kGranted, 5, kGranted + 9, 4));
  records.Forget("id");
  EXPECT_EQ(records.Find("id").granted, 0);
}

}  // namespace
}  // namespace holdfast::redis
