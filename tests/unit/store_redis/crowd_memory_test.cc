// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/scripting/crowd_memory.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

StoreRequest Acquire(const std::string& key, Mode mode = Mode::kExclusive) {
  StoreRequest request;
  AcquireOp op;
  op.hold.name = {"default", key};
  op.mode = mode;
  request.op = op;
  return request;
}

Busy BusyWith(size_t holders) {
  Busy busy;
  busy.holders.resize(holders);
  return busy;
}

class CrowdMemoryTest : public ::testing::Test {
 protected:
  size_t Work(const StoreRequest& request) { return memory_.WorkOf(request, kName); }

  const KeyName kName{"default", "k"};
  CrowdMemory memory_;
};

TEST_F(CrowdMemoryTest, WhatIsNotKnownIsCheap) {
  EXPECT_EQ(Work(Acquire("k")), 1u);
  EXPECT_GT(Work(Acquire("k", Mode::kShared)), 1u) << "there may be others";
  StoreRequest reclaim = Acquire("k");
  std::get<AcquireOp>(reclaim.op).operation = operation::Reclaim{.token = 7};
  EXPECT_GT(Work(reclaim), 1u) << "it is written in several steps";
}

TEST_F(CrowdMemoryTest, ARefusalThatNamedManyIsExpensiveUntilSomebodyGotTheKey) {
  memory_.Learn(kName, BusyWith(16));
  EXPECT_GT(Work(Acquire("k")), 16u);
  StoreRequest release;
  release.op = ReleaseOp{{kName, "owner", "hold", "", 1}, ReleaseKind::kOne, ""};
  EXPECT_GT(Work(release), 1u);
  EXPECT_LT(Work(release), 16u);
  memory_.Learn(kName, StoreFailure{});
  EXPECT_GT(Work(Acquire("k")), 16u) << "a failure says nothing of it";
  memory_.Learn(kName, Granted{});
  EXPECT_EQ(Work(Acquire("k")), 1u);
}

TEST_F(CrowdMemoryTest, OneHolderIsNoCrowd) {
  memory_.Learn(kName, BusyWith(1));
  EXPECT_EQ(Work(Acquire("k")), 1u);
}

TEST_F(CrowdMemoryTest, KnowsABoundedNumberOfKeys) {
  for (int n = 0; n < 100'000; ++n) memory_.Learn({"default", absl::StrCat(n)}, BusyWith(16));
  EXPECT_LE(memory_.size(), 4096u);
}

}  // namespace
}  // namespace holdfast::redis
