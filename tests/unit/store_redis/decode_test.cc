// SPDX-License-Identifier: Apache-2.0
//
// An answer that is not whole is refused, and never read as zeros.
#include <gtest/gtest.h>
#include <hiredis/hiredis.h>

#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/store/redis/protocol/codec.h"

namespace holdfast::redis {
namespace {

// An answer as it comes over the wire.
class Reply {
 public:
  explicit Reply(const std::string& wire) {
    redisReader* const reader = redisReaderCreate();
    redisReaderFeed(reader, wire.data(), wire.size());
    void* read = nullptr;
    EXPECT_EQ(redisReaderGetReply(reader, &read), REDIS_OK);
    reply_ = static_cast<redisReply*>(read);
    redisReaderFree(reader);
  }
  ~Reply() { freeReplyObject(reply_); }
  Reply(const Reply&) = delete;
  Reply& operator=(const Reply&) = delete;
  const redisReply& operator*() const { return *reply_; }

 private:
  redisReply* reply_ = nullptr;
};

std::string Int(int64_t n) { return absl::StrCat(":", n, "\r\n"); }
std::string Text(const std::string& s) { return absl::StrCat("$", s.size(), "\r\n", s, "\r\n"); }
std::string Row(const std::vector<std::string>& cells) {
  std::string row = absl::StrCat("*", cells.size(), "\r\n");
  for (const std::string& cell : cells) row += cell;
  return row;
}

std::vector<std::string> GrantedCells() {
  return {Int(2), Int(77), Text("h"), Int(3), Int(2), Int(900), Int(5000),
          Int(0), Int(2),  Int(1),    Int(1), Int(0), Int(0)};
}
std::vector<std::string> HolderCells() {
  return {Text("owner"), Text("h"), Text("s"), Int(1),  Text("note"), Int(10),
          Int(20),       Int(0),    Int(0),    Int(-1), Int(0),       Int(0)};
}

bool IsUnexpected(const Result& result) {
  const auto* failure = std::get_if<StoreFailure>(&result);
  return failure != nullptr && failure->kind == StoreFailureKind::kOther && failure->maybe_applied;
}
Result Acquired(const std::string& row) { return DecodeAcquire(*Reply(row), AcquireOp()); }
Result Given(const std::string& row) { return DecodeRelease(*Reply(row)); }

// `cells` with one left out, one too many, and each of another type.
std::vector<std::string> Spoilt(const std::vector<std::string>& cells) {
  std::vector<std::string> rows;
  for (size_t n = 0; n < cells.size(); ++n) {
    rows.push_back(Row({cells.begin(), cells.begin() + static_cast<std::ptrdiff_t>(n)}));
    std::vector<std::string> changed = cells;
    changed[n] = cells[n][0] == ':' ? Text("x") : Int(1);
    rows.push_back(Row(changed));
    changed[n] = "$-1\r\n";
    rows.push_back(Row(changed));
  }
  std::vector<std::string> more = cells;
  more.push_back(Int(1));
  rows.push_back(Row(more));
  return rows;
}

TEST(Decode, AWholeGrantIsRead) {
  const Result result = Acquired(Row(GrantedCells()));
  const auto& granted = std::get<Granted>(result);
  EXPECT_EQ(granted.hold_id, "h");
  EXPECT_EQ(granted.token, 77);
  EXPECT_EQ(granted.owner_count, 3u);
  EXPECT_EQ(granted.hold_count, 2u);
  EXPECT_EQ(granted.lease_remaining, absl::Milliseconds(900));
  EXPECT_EQ(granted.mode, Mode::kShared);
  EXPECT_TRUE(granted.more_fit);
  EXPECT_TRUE(granted.others_first);
}

TEST(Decode, RowsThatAreNotWholeAreRefused) {
  for (const std::string& row : Spoilt(GrantedCells())) EXPECT_TRUE(IsUnexpected(Acquired(row)));
  const std::vector<std::string> busy = {Int(3), Int(-1), Row({Row(HolderCells())}), Int(1),
                                         Text("")};
  EXPECT_TRUE(std::holds_alternative<Busy>(Acquired(Row(busy))));
  for (const std::string& row : Spoilt(busy)) EXPECT_TRUE(IsUnexpected(Acquired(row)));
  for (const std::string& holder : Spoilt(HolderCells())) {
    EXPECT_TRUE(IsUnexpected(Acquired(Row({Int(3), Int(-1), Row({holder}), Int(1), Text("")}))));
  }
  const std::vector<std::string> gone = {Int(6), Int(1), Int(2)};
  EXPECT_TRUE(std::holds_alternative<HoldGone>(Given(Row(gone))));
  for (const std::string& row : Spoilt(gone)) EXPECT_TRUE(IsUnexpected(Given(row)));
  const std::vector<std::string> given = {Int(5),   Int(0),    Int(0), Int(0),
                                          Int(500), Text("d"), Int(0)};
  EXPECT_TRUE(std::holds_alternative<Released>(Given(Row(given))));
  for (const std::string& row : Spoilt(given)) EXPECT_TRUE(IsUnexpected(Given(row)));
}

TEST(Decode, NumbersOutOfTheirRangeAreRefused) {
  const int64_t no_mode = kLockModes.size() + 1;
  const std::vector<std::pair<size_t, int64_t>> wrong = {{1, -1},
                                                         {1, limits::kMaxToken + 1},
                                                         {1, INT64_MIN},
                                                         {3, -1},
                                                         {3, int64_t{1} << 32},
                                                         {5, -2},
                                                         {7, 2},
                                                         {8, 0},
                                                         {8, no_mode},
                                                         {9, -1}};
  for (const auto& [cell, number] : wrong) {
    std::vector<std::string> cells = GrantedCells();
    cells[cell] = Int(number);
    EXPECT_TRUE(IsUnexpected(Acquired(Row(cells)))) << cell << " " << number;
  }
  for (const int64_t token : {int64_t{0}, int64_t{-5}, limits::kMaxToken + 1}) {
    EXPECT_TRUE(IsUnexpected(Acquired(Int(token)))) << token;
  }
}

TEST(Decode, ATokenAloneGivesTheTimeOfItsGrant) {
  const int64_t token = 1234 * limits::kTokensPerMilli + 7;
  const Reply granted(Int(token));
  const Outcome outcome = DecodeOutcome(*granted, 1);
  ASSERT_EQ(outcome.kind, Outcome::Kind::kDone);
  EXPECT_EQ(outcome.now_ms, limits::kTokenEpochUnixMillis + 1234);
  EXPECT_EQ(std::get<Granted>(DecodeAcquire(outcome.Row(0), AcquireOp())).token, token);
  EXPECT_TRUE(std::get<Released>(DecodeRelease(DecodeOutcome(*granted, 2).Row(0))).freed);
  EXPECT_EQ(DecodeOutcome(*granted, 3).kind, Outcome::Kind::kMalformed);
  EXPECT_EQ(DecodeOutcome(*Reply(Int(answer::kReleased)), 1).now_ms, 0);
}

TEST(Decode, AKindThatIsNotKnownIsRefused) {
  EXPECT_TRUE(IsUnexpected(Acquired(Row({Int(99)}))));
  EXPECT_TRUE(IsUnexpected(Acquired(Row({Text("2")}))));
  EXPECT_TRUE(IsUnexpected(Acquired("$-1\r\n")));
  EXPECT_TRUE(IsUnexpected(Given(Int(1))));
  const Reply report(Row({Int(1), Int(5), Int(0), Row({}), Int(1)}));
  EXPECT_TRUE(std::holds_alternative<StoreFailure>(DecodeReport(*report, {"default", "k"})));
  const Reply cut(Row({Int(1), Int(1000)}));
  EXPECT_EQ(DecodeOutcome(*cut, 1).kind, Outcome::Kind::kMalformed);
}

}  // namespace
}  // namespace holdfast::redis
