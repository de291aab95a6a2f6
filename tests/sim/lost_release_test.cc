// SPDX-License-Identifier: Apache-2.0
//
// A promoted replica still has a hold that was ended on the primary. The random schedules reach
// this about once in 100,000 seeds, so these tests set it up directly.
#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "src/store/redis/failover/recent_changes.h"
#include "src/store/table/lock_table.h"

namespace holdfast::sim {
namespace {

class CountingTokens final : public table::TokenSource {
 public:
  std::optional<int64_t> Next() override { return ++last_; }
  void NoteUsed(int64_t token) override { last_ = std::max(last_, token); }

 private:
  int64_t last_ = 0;
};

class LostRelease : public ::testing::Test {
 protected:
  LostRelease() {
    first_token_ = Acquire("first-attempt").token;
    replica_ = *table_.Find(key_);
  }

  HoldRef Hold(const char* hold_id) const { return {key_, "owner", hold_id, "session"}; }

  // Every attempt is a retry of the same command.
  Granted Acquire(const char* hold_id) {
    AcquireOp op;
    op.hold = Hold(hold_id);
    op.lease = absl::Seconds(30);
    op.op_id = "command";
    return std::get<Granted>(Apply({1, op}).result);
  }

  StoreReply Apply(const StoreRequest& request) {
    StoreReply reply = table_.Apply(request, now_);
    recent_.Note(request, reply.result, now_);
    return reply;
  }

  // Promotes the replica, and repeats the recent changes as the Redis store does.
  void FailOver() {
    ASSERT_EQ(table_.Find(key_), nullptr) << "the hold has ended on the primary";
    table_.Restore(key_, replica_);
    ASSERT_NE(table_.Find(key_), nullptr) << "the promotion has brought it back";
    recent_.set_restoring(true);
    for (auto& change : recent_.Take(now_, now_).changes) Apply({1, std::move(change.op)});
    recent_.set_restoring(false);
  }

  void ExpectARetryToGetANewToken() {
    const Granted retry = Acquire("retry");
    EXPECT_FALSE(retry.replayed);
    EXPECT_GT(retry.token, first_token_);
  }

 private:
  const KeyName key_{"default", "k"};
  const BootTime now_ = BootTime() + absl::Hours(1);
  CountingTokens tokens_;
  table::LockTable table_{&tokens_};
  redis::RecentChanges recent_;
  table::KeyRecord replica_;
  int64_t first_token_ = 0;
};

TEST_F(LostRelease, AReleaseIsRepeated) {
  Apply({1, ReleaseOp{Hold("first-attempt"), ReleaseKind::kOne, "release"}});
  FailOver();
  ExpectARetryToGetANewToken();
}

TEST_F(LostRelease, AReleaseIsRepeatedAgainAfterASecondFailover) {
  Apply({1, ReleaseOp{Hold("first-attempt"), ReleaseKind::kOne, "release"}});
  FailOver();
  FailOver();
  ExpectARetryToGetANewToken();
}

TEST_F(LostRelease, AnUndoIsRepeated) {
  Apply({1, ReleaseOp{Hold("first-attempt"), ReleaseKind::kUndo, "command"}});
  FailOver();
  ExpectARetryToGetANewToken();
}

TEST_F(LostRelease, AnUndoOfAnotherDaemonsAttemptIsRepeated) {
  Apply({1, ReleaseOp{Hold("second-attempt"), ReleaseKind::kUndo, "command"}});
  FailOver();
  ExpectARetryToGetANewToken();
}

}  // namespace
}  // namespace holdfast::sim
