// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/recent_changes.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "src/store/redis/failover/reclaim_progress.h"

namespace holdfast::redis {
namespace {

const BootTime kStart = BootTime::FromNanos(1'000'000'000'000);

HoldRef BareLease(int number) {
  const std::string name = absl::StrCat("a-name-that-is-long-enough-to-be-moved-", number);
  return {{"default", name}, "owner-" + name, "hold-" + name, ""};
}

TEST(RecentChanges, EachLeaseWithoutASessionIsTakenOnceMoreButThoseThatWereReleased) {
  RecentChanges recent;
  for (int number = 0; number < 3; ++number) {
    AcquireOp take;
    take.hold = BareLease(number);
    Granted granted;
    granted.hold_id = take.hold.hold_id;
    granted.lease_remaining = absl::Seconds(30);
    recent.Note({1, take}, granted, kStart);
  }
  recent.Note({2, ReleaseOp{BareLease(1), ReleaseKind::kAll, ""}}, Released{}, kStart);

  int released = 0;
  std::vector<SharedText> taken;
  for (const RecentChanges::Change& change :
       recent.Take(kStart, kStart + absl::Seconds(1)).changes) {
    released += std::holds_alternative<ReleaseOp>(change.op);
    if (const auto* take = std::get_if<AcquireOp>(&change.op)) {
      taken.push_back(take->hold.hold_id);
      EXPECT_EQ(take->lease, absl::Seconds(29));
    }
  }
  std::sort(taken.begin(), taken.end());
  EXPECT_EQ(released, 1);
  EXPECT_EQ(taken, (std::vector{BareLease(0).hold_id, BareLease(2).hold_id}));
}

TEST(RecentChanges, ALeaseThatAFailoverKeptIsRestoredAfterTheNextRestart) {
  RecentChanges recent;
  AcquireOp take;
  take.hold = BareLease(0);
  Granted granted;
  granted.lease_remaining = absl::Seconds(30);
  recent.Note({1, take}, granted, kStart);
  const BootTime failover = kStart + absl::Seconds(10);
  EXPECT_TRUE(recent.Take(failover, failover).changes.empty());
  EXPECT_FALSE(recent.Take(BootTime(), failover).changes.empty());
}

std::vector<SharedText> UndosIn(const RecentChanges::ToRepeat& repeat) {
  std::vector<SharedText> op_ids;
  for (const RecentChanges::Change& change : repeat.changes) {
    const auto* release = std::get_if<ReleaseOp>(&change.op);
    if (release != nullptr && release->kind == ReleaseKind::kUndo) op_ids.push_back(release->op_id);
  }
  return op_ids;
}

TEST(RecentChanges, AnUndoIsRepeatedUnlessItsCommandWasGrantedAgain) {
  RecentChanges recent;
  AcquireOp take;
  take.hold = {{"default", "k"}, "owner", "hold", "session"};
  take.op_id = "granted-again";
  recent.Note({1, ReleaseOp{take.hold, ReleaseKind::kUndo, "undone"}}, Released{}, kStart);
  recent.Note({2, ReleaseOp{take.hold, ReleaseKind::kUndo, take.op_id}}, Released{}, kStart);
  recent.Note({3, take}, Granted{}, kStart);
  EXPECT_EQ(UndosIn(recent.Take(kStart, kStart)), std::vector<SharedText>{"undone"});
}

TEST(RecentChanges, AReleaseIsForgottenAfterTheLongestLease) {
  RecentChanges recent(absl::Seconds(10));
  for (const int second : {0, 1, 11}) {
    recent.Note({1, ReleaseOp{BareLease(second), ReleaseKind::kAll, ""}}, Released{},
                kStart + absl::Seconds(second));
  }
  EXPECT_EQ(recent.Take(kStart, kStart + absl::Seconds(11)).changes.size(), 2);
}

TEST(RecentChanges, AReleaseThatMayHaveCountedOnOldDataIsNotRepeated) {
  const auto repeats = [](bool restoring, ReleaseKind kind) {
    RecentChanges recent;
    recent.set_restoring(restoring);
    const HoldRef hold{{"default", "k"}, "owner", "hold", "session"};
    recent.Note({1, ReleaseOp{hold, kind, "op"}}, Released{}, kStart);
    return recent.Take(kStart, kStart).changes.size();
  };
  EXPECT_EQ(repeats(true, ReleaseKind::kOne), 0);
  EXPECT_EQ(repeats(true, ReleaseKind::kAll), 1);
  EXPECT_EQ(repeats(false, ReleaseKind::kOne), 1);
}

TEST(RecentChanges, AnUndoIsNotRepeatedAfterTheReclaims) {
  uint64_t last_id = 0;
  ReclaimProgress progress(&last_id);
  RecentChanges::ToRepeat recent;
  recent.changes.push_back({ReleaseOp{BareLease(0), ReleaseKind::kUndo, "op"}, BootTime()});
  EXPECT_EQ(progress.Begin(std::move(recent)).size(), 1);
  EXPECT_TRUE(progress.TakeReleases().empty());
}

}  // namespace
}  // namespace holdfast::redis
