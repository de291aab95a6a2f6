// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/job_slots.h"

#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"

namespace holdfast::server {
namespace {

class JobSlotsTest : public ::testing::Test {
 protected:
  // The slot's number, or -1.
  int64_t Use(const std::string& key, bool monitored = false) {
    const KeyName name{"default", key};
    std::vector<Directory::Entry> claims;
    for (const JobSlot& slot : JobSlotsOf(name)) {
      const auto found = stored_.find(slot.claim_entry());
      if (found != stored_.end()) claims.push_back({found->first, found->second});
    }
    const std::optional<JobSlot> slot = ChooseJobSlot(name, monitored, claims, now_);
    if (!slot.has_value()) return -1;
    if (slot->is_changed) stored_[slot->claim_entry()] = EncodeJobClaim(slot->claim);
    was_changed_ = slot->is_changed;
    return slot->number;
  }
  void Pass(absl::Duration time) { now_.unix_ms += absl::ToInt64Milliseconds(time); }
  void UseManyKeys(bool monitored) {
    for (uint32_t i = 0; i < 4 * kJobSlots; ++i) {
      Pass(absl::Milliseconds(1));
      Use(absl::StrCat("order-", i), monitored);
    }
  }
  KeyName OwnerOf(int64_t slot) {
    const std::string entry = JobSlot{static_cast<uint32_t>(slot)}.claim_entry();
    return DecodeJobClaim({entry, stored_.at(entry)}, now_).value_or(JobClaim()).name;
  }

  Moment now_{BootTime(), 1'800'000'000'000};
  std::map<std::string, std::string> stored_;
  bool was_changed_ = false;
};

TEST_F(JobSlotsTest, KeysThatAreUsedOnceDisplaceOnlyEachOther) {
  const int64_t nightly = Use("nightly");
  const int64_t once = Use("once");
  const int64_t monitored = Use("monitored", /*monitored=*/true);
  Pass(absl::Hours(24));
  EXPECT_EQ(Use("nightly"), nightly);
  UseManyKeys(/*monitored=*/false);
  EXPECT_LE(stored_.size(), kJobSlots);
  EXPECT_EQ(OwnerOf(nightly).key, "nightly");
  EXPECT_EQ(OwnerOf(monitored).key, "monitored");
  EXPECT_NE(OwnerOf(once).key, "once");
}

TEST_F(JobSlotsTest, AClaimIsRewrittenOnlyOnceAnHour) {
  Use("often");
  Pass(absl::Minutes(59));
  Use("often");
  EXPECT_FALSE(was_changed_);
  Pass(absl::Minutes(1));
  Use("often");
  EXPECT_TRUE(was_changed_);
}

TEST_F(JobSlotsTest, AFullTableHasRoomAgainWhenItsKeysAreNoLongerUsed) {
  UseManyKeys(/*monitored=*/true);
  EXPECT_EQ(Use("new"), -1);
  Pass(kKeepJobs + absl::Hours(1));
  EXPECT_GE(Use("new"), 0);
}

TEST_F(JobSlotsTest, AMonitoredKeyGetsASlotInAFullTable) {
  UseManyKeys(/*monitored=*/true);
  const int64_t slot = Use("new", /*monitored=*/true);
  EXPECT_GE(slot, 0);
  EXPECT_EQ(Use("new"), slot);
}

// Daemons of different releases must look in the same slots.
TEST_F(JobSlotsTest, TheSlotsOfAKeyNeverChange) {
  std::vector<uint32_t> numbers;
  for (const JobSlot& slot : JobSlotsOf({"default", "report"})) numbers.push_back(slot.number);
  EXPECT_EQ(numbers, (std::vector<uint32_t>{426, 1063, 1700, 289, 926, 1563}));
}

}  // namespace
}  // namespace holdfast::server
