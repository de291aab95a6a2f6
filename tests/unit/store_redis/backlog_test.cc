// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/scripting/backlog.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

using ::testing::ElementsAre;

class BacklogTest : public ::testing::Test {
 protected:
  template <typename Op>
  void Add(uint64_t id, const std::string& session, const std::string& key) {
    Op op;
    op.hold.session = session;
    op.hold.name = {"default", key};
    StoreRequest request;
    request.id = id;
    request.op = op;
    backlog_.Add(std::move(request));
  }
  std::vector<uint64_t> Next() {
    std::vector<uint64_t> ids;
    for (const StoreRequest& request : backlog_.Next()) ids.push_back(request.id);
    return ids;
  }

  Backlog backlog_;
};

TEST_F(BacklogTest, WhoAsksForLittleDoesNotWaitForWhoAsksForMuch) {
  for (uint64_t n = 100; n < 200; ++n) Add<AcquireOp>(n, "greedy", absl::StrCat("k", n));
  Add<AcquireOp>(1, "modest", "k");
  EXPECT_THAT(Next(), ElementsAre(100, 101, 102, 103));
  EXPECT_THAT(Next(), ElementsAre(1));
  EXPECT_THAT(Next(), ElementsAre(104, 105, 106, 107));
}

TEST_F(BacklogTest, RenewalsAndReleasesGoFirst) {
  for (uint64_t n = 1; n <= 5; ++n) Add<AcquireOp>(n, "s", absl::StrCat("k", n));
  Add<RenewOp>(6, "s", "held");
  Add<ReleaseOp>(7, "s", "other");
  EXPECT_THAT(Next(), ElementsAre(6, 7, 1, 2));
}

TEST_F(BacklogTest, RenewalsWithoutEndKeepNobodyFromATurn) {
  for (uint64_t n = 100; n < 200; ++n) Add<RenewOp>(n, "", absl::StrCat("k", n));
  Add<AcquireOp>(1, "", "k1");
  Add<AcquireOp>(2, "", "k2");
  EXPECT_THAT(Next(), ElementsAre(100, 101, 102, 103));
  EXPECT_THAT(Next(), ElementsAre(1, 2, 104, 105));
  EXPECT_THAT(Next(), ElementsAre(106, 107, 108, 109));
}

TEST_F(BacklogTest, RequestsOfOneKeyKeepTheirOrder) {
  Add<AcquireOp>(1, "s", "k");
  Add<ReleaseOp>(2, "s", "k");
  Add<RenewOp>(3, "another", "k");
  EXPECT_THAT(Next(), ElementsAre(1, 2, 3));
  EXPECT_TRUE(backlog_.empty());
}

TEST_F(BacklogTest, AWaitersAttemptStaysWithTheReleaseInFrontOfIt) {
  for (uint64_t n = 1; n <= 4; ++n) Add<ReleaseOp>(n, "s", absl::StrCat("k", n));
  Add<AcquireOp>(5, "waiter", "k4");
  EXPECT_THAT(Next(), ElementsAre(1, 2, 3, 4, 5));
  EXPECT_TRUE(backlog_.empty());
}

}  // namespace
}  // namespace holdfast::redis
