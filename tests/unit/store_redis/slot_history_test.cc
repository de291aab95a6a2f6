// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/slot_history.h"

#include <gtest/gtest.h>

namespace holdfast::redis {
namespace {

class SteppedClock final : public Clock {
 public:
  BootTime Now() const override { return now; }
  BootTime now = BootTime::FromNanos(1'000'000'000);
};

class SlotHistoryTest : public ::testing::Test {
 protected:
  SteppedClock clock_;
  SlotHistory history_{clock_};
};

TEST_F(SlotHistoryTest, ASlotThatWasNeverUsedHasLostNothing) {
  EXPECT_FALSE(history_.move(7).at.has_value());
  EXPECT_FALSE(history_.Opened(7, "marker", /*in_grace=*/true));
}

TEST(LostInMove, ASlotThatMovesInheritsTheClustersLastLoss) {
  const auto at = [](int seconds) { return BootTime() + absl::Seconds(seconds); };
  const struct {
    const char* what;
    SlotMove move;
    BootTime cluster_lost_at;
    std::optional<BootTime> lost;
  } cases[] = {
      {"a slot that stays is not concerned", {}, at(500), std::nullopt},
      {"a clean move, long after the last loss", {at(500), std::nullopt}, at(1), at(1)},
      {"a move just after a loss", {at(500), std::nullopt}, at(490), at(490)},
      {"a move while a node is down", {at(500), std::nullopt}, at(520), at(500)},
      {"a migration that was given up", {at(500), 7}, at(1), at(500)},
  };
  for (const auto& one : cases) {
    EXPECT_EQ(LostInMove(one.move, one.cluster_lost_at), one.lost) << one.what;
  }
}

TEST_F(SlotHistoryTest, ALossIsToldOnceUntilTheSlotAnswers) {
  for (const int slot : {1, 2, 3}) {
    history_.Opened(slot, "a", false);
    history_.NoteAnswer(slot);
  }
  EXPECT_TRUE(history_.Opened(1, "b", true));
  EXPECT_FALSE(history_.Opened(2, "b", true)) << "all holds are put back already";
  history_.NoteAnswer(3);  // after that, from its earlier data
  EXPECT_TRUE(history_.Opened(3, "b", true));
  EXPECT_FALSE(history_.Opened(1, "b", true)) << "the same data as before";
}

TEST_F(SlotHistoryTest, WhenASlotWasLastInUseIsKnown) {
  EXPECT_FALSE(history_.SeenFor(7).has_value());
  history_.NoteAnswer(7);
  clock_.now = clock_.now + absl::Seconds(2);
  EXPECT_EQ(history_.SeenFor(7), absl::Seconds(2));
}

TEST_F(SlotHistoryTest, ASlotThatArrivesWholeIsNoLoss) {
  history_.Opened(1, "a", false);
  history_.NoteAnswer(1);
  EXPECT_FALSE(history_.Opened(1, "b", /*in_grace=*/false));
}

}  // namespace
}  // namespace holdfast::redis
