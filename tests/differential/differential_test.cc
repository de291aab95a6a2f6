// SPDX-License-Identifier: Apache-2.0
//
// See README.md.
#include <gtest/gtest.h>

#include <cstdlib>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "tests/differential/describe.h"
#include "tests/differential/lists.h"
#include "tests/differential/redis_side.h"
#include "tests/support/redis_server.h"

namespace holdfast::testing {
namespace {

constexpr uint64_t kLists = 2000;
// Lists whose keys may lie about at a time.
constexpr uint64_t kListsPerFlush = 500;
constexpr size_t kShortSide = 0;
constexpr size_t kMixedSide = 1;
constexpr size_t kClusterSide = 3;

uint64_t FromEnvironment(const char* name, uint64_t otherwise) {
  uint64_t value = 0;
  const char* const text = std::getenv(name);
  return text != nullptr && absl::SimpleAtoi(text, &value) ? value : otherwise;
}

class Differential : public ::testing::Test {
 protected:
  void SetUp() override {
    for (const Paths paths : {Paths::kShort, Paths::kMixed, Paths::kLong, Paths::kCluster}) {
      servers_.push_back(RedisServer::Start());
      ASSERT_NE(servers_.back(), nullptr);
      sides_.push_back(std::make_unique<RedisSide>(servers_.back()->socket_path(), paths));
      ASSERT_EQ(sides_.back()->trouble(), "");
    }
  }

  void Flush() {
    for (const auto& server : servers_) server->Run({"FLUSHDB"});
  }

  // Where the stores part, and what came before; empty: nowhere.
  std::string Differs(uint64_t seed) {
    const std::vector<Step> list = MakeList(seed);
    // Half of the lists go by the mixed paths too, all that are crowded among them. The
    // cluster's take the plain lists, which have most of the short requests, and a fifth of the
    // rest.
    const bool in_cluster = seed % 8 == 6 || seed % 5 == 0;
    const auto left_out = [&](size_t side) {
      return (side == kMixedSide && seed % 2 == 1) || (side == kClusterSide && !in_cluster);
    };
    for (size_t s = 0; s < sides_.size(); ++s) {
      if (!left_out(s)) sides_[s]->Send(list, absl::StrCat(seed, ":"));
    }
    std::string difference;
    for (size_t s = 0; s < sides_.size(); ++s) {
      if (left_out(s)) continue;
      const auto answers = sides_[s]->Receive(list);
      const char* const paths[] = {"short", "mixed", "long", "cluster's"};
      std::string story = absl::StrCat("on the ", paths[s], " paths\n");
      bool agree = true;
      for (size_t i = 0; i < answers.size() && agree; ++i) {
        agree = Agree(list[i], answers[i], &story);
      }
      const std::string& trouble = sides_[s]->trouble();
      if (!trouble.empty()) difference = trouble;
      if (!agree) difference = absl::StrCat(trouble, "\n", story);
      if (!difference.empty()) break;
    }
    return difference;
  }

  static bool Agree(const Step& step, const std::vector<Result>& answers, std::string* story) {
    absl::StrAppend(story, "at ", step.unix_ms % 1'000'000, " ", step.daemon, "\n");
    for (size_t i = 0; i < step.answers.size(); ++i) {
      const StoreRequest* const request = i < step.requests.size() ? &step.requests[i] : nullptr;
      absl::StrAppend(story, "  ", request != nullptr ? Describe(*request) : "look", "\n");
      const std::string memory = Describe(step.answers[i], request);
      const std::string redis = i < answers.size() ? Describe(answers[i], request) : "nothing";
      absl::StrAppend(story, "    ", memory, "\n");
      if (memory == redis) continue;
      absl::StrAppend(story, "but Redis:\n    ", redis, "\n");
      return false;
    }
    return true;
  }

  std::vector<std::unique_ptr<RedisServer>> servers_;
  std::vector<std::unique_ptr<RedisSide>> sides_;
};

TEST_F(Differential, BothStoresAnswerTheSame) {
  const uint64_t only = FromEnvironment("HOLDFAST_DIFFERENTIAL_SEED", 0);
  const uint64_t lists = FromEnvironment("HOLDFAST_DIFFERENTIAL_LISTS", kLists);
  for (uint64_t seed = only != 0 ? only : 1; seed <= (only != 0 ? only : lists); ++seed) {
    const std::string story = Differs(seed);
    ASSERT_TRUE(story.empty()) << story << "again: HOLDFAST_DIFFERENTIAL_SEED=" << seed
                               << " build/bin/tests/differential";
    if (seed % kListsPerFlush == 0) Flush();
  }
  if (only == 0) {
    EXPECT_GT(sides_[kShortSide]->known_renewals(), 0);
    EXPECT_GT(sides_[kShortSide]->ordinary<AcquireOp>(), 0);
    EXPECT_GT(sides_[kShortSide]->ordinary<ReleaseOp>(), 0);
    EXPECT_GT(sides_[kShortSide]->handoffs(), 0);
    EXPECT_GT(sides_[kClusterSide]->ordinary<AcquireOp>(), 0);
    EXPECT_GT(sides_[kClusterSide]->ordinary<ReleaseOp>(), 0);
  }
}

}  // namespace
}  // namespace holdfast::testing
