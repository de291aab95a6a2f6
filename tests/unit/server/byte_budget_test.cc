// SPDX-License-Identifier: Apache-2.0
#include "server/loop/byte_budget.h"

#include <gtest/gtest.h>

#include <future>
#include <vector>

#include "server/front/bulk_thread.h"

namespace holdfast::server {
namespace {

class ByteBudgetTest : public ::testing::Test {
 protected:
  std::shared_ptr<ByteBudget> MakeBudget() {
    return std::make_shared<ByteBudget>(
        100, [this](std::function<void()> work) { bulk_.Post(0, std::move(work)); });
  }

  BulkThread bulk_;
};

TEST_F(ByteBudgetTest, IsFullByWhatIsHeld) {
  const auto budget = MakeBudget();
  EXPECT_TRUE(budget->Enter(nullptr));
  HeldBytes held(budget, 99);
  EXPECT_FALSE(budget->full());
  const HeldBytes more(budget, 1);
  EXPECT_TRUE(budget->full());
  held.GiveBack();
  EXPECT_TRUE(budget->Enter(nullptr));
}

TEST_F(ByteBudgetTest, WhoWaitsGoesOnInTurnAndOnlyWhereTheOneBeforeLeftRoom) {
  const auto budget = MakeBudget();
  HeldBytes held(budget, 100);
  std::vector<HeldBytes> taken;
  std::promise<void> first;
  std::promise<void> second;
  std::promise<void> third;
  const auto take = [&](size_t bytes, std::promise<void>& done) {
    return [&, bytes] {
      taken.emplace_back(budget, bytes);
      done.set_value();
    };
  };
  ASSERT_FALSE(budget->Enter(take(10, first)));
  ASSERT_FALSE(budget->Enter(take(100, second)));
  ASSERT_FALSE(budget->Enter(take(10, third)));
  held.GiveBack();
  second.get_future().wait();
  EXPECT_EQ(taken.size(), 2u);  // the third waits for the second
  taken[1].GiveBack();
  third.get_future().wait();
}

}  // namespace
}  // namespace holdfast::server
