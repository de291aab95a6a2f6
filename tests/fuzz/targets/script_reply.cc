// SPDX-License-Identifier: Apache-2.0
#include <hiredis/hiredis.h>

#include <memory>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/store/redis/protocol/codec.h"
#include "src/store/redis/protocol/news_codec.h"
#include "tests/fuzz/target.h"

namespace holdfast::fuzz {
namespace {

using Reply = std::unique_ptr<redisReply, decltype(&freeReplyObject)>;

Reply ParseResp(absl::string_view input) {
  const std::unique_ptr<redisReader, decltype(&redisReaderFree)> reader(redisReaderCreate(),
                                                                        redisReaderFree);
  reader->maxelements = 256;  // hiredis allocates an array before it has the elements
  void* reply = nullptr;
  redisReaderFeed(reader.get(), input.data(), input.size());
  if (redisReaderGetReply(reader.get(), &reply) != REDIS_OK) reply = nullptr;
  return {static_cast<redisReply*>(reply), freeReplyObject};
}

// Returns whether the reply was understood.
bool CheckResult(const redis::Result& result) {
  if (const auto* granted = std::get_if<Granted>(&result)) {
    Require(granted->token >= 0 && granted->token <= limits::kMaxToken, "a token is in range");
    Require(IsKnown(granted->mode), "a grant has a known mode");
    Require(granted->lease_remaining >= absl::ZeroDuration(), "a lease is not negative");
  } else if (const auto* refused = std::get_if<ModeRefused>(&result)) {
    Require(IsKnown(refused->held), "a refusal has a known mode");
  }
  return !std::holds_alternative<StoreFailure>(result);
}

bool DecodeAsRow(const redisReply& row) {
  AcquireOp op;
  op.lease = absl::Seconds(30);
  std::string more;
  const bool results[] = {
      CheckResult(redis::DecodeAcquire(row, op)), CheckResult(redis::DecodeRelease(row)),
      CheckResult(redis::DecodeForce(row, &more)),
      std::holds_alternative<KeyReport>(redis::DecodeReport(row, {"default", "k"}, &more))};
  return std::find(std::begin(results), std::end(results), true) != std::end(results);
}

void DecodeAsRenewals(const redisReply& reply) {
  const redis::RenewOutcome outcome = redis::DecodeRenewOutcome(reply, /*ops=*/2);
  if (outcome.call.kind != redis::Outcome::Kind::kDone) return;
  for (const auto cells : outcome.renewals) {
    if (cells.empty()) continue;
    redis::DecodeRecord(cells, redis::DecodeRenewal(redis::RowOfRenewal(cells)),
                        outcome.call.now_ms);
  }
}

bool RunScriptReply(absl::string_view input) {
  static const redis::KeyLayout layout("holdfast:");
  for (const auto& heard : redis::DecodeNews(input, layout)) {
    Require(!heard.has_value() || IsKnown(heard->news.mode), "an event has a known mode");
  }
  redis::Refusal(input, redis::SaysSoBeforeAll(input));
  const Reply reply = ParseResp(input);
  if (reply == nullptr) return false;
  for (size_t requests = 1; requests <= 2; ++requests) {
    const redis::Outcome outcome = redis::DecodeOutcome(*reply, requests);
    if (outcome.kind != redis::Outcome::Kind::kDone) continue;
    for (size_t i = 0; i < requests; ++i) DecodeAsRow(outcome.Row(i));
  }
  DecodeAsRenewals(*reply);
  return DecodeAsRow(*reply);
}

// A row of a shape of answer_words.h, whose first cell is `code` if that is a number.
std::string RowOf(absl::string_view shape, int64_t code) {
  std::string row = absl::StrCat("*", shape.size(), "\r\n");
  for (const char cell : shape) {
    if (cell == 's') {
      row += "$4\r\ntext\r\n";
    } else if (cell == 'a') {
      row += "*1\r\n" + RowOf(redis::holder_row::kShape, 1);
    } else {
      absl::StrAppend(&row, ":", std::exchange(code, 1), "\r\n");
    }
  }
  return row;
}

std::vector<std::string> ScriptReplySeeds() {
  using namespace redis;
  const std::string granted = RowOf(granted_row::kShape, answer::kGranted);
  const std::string released = RowOf(released_row::kShape, answer::kReleased);
  std::string renewals =
      absl::StrCat("*", 2 + renewal_cell::kCells, "\r\n:1800000000000\r\n:0\r\n");
  for (size_t cell = 0; cell < renewal_cell::kCells; ++cell) {
    absl::StrAppend(&renewals, ":", cell == renewal_cell::kRow ? int64_t{answer::kRenewed} : 1,
                    "\r\n");
  }
  KeyNews news;
  news.name = {"default", "k"};
  return {granted,
          released,
          renewals,
          RowOf(busy_row::kShape, answer::kBusy),
          RowOf(forced_row::kShape, answer::kForced),
          RowOf(mode_refused_row::kShape, answer::kModeRefused),
          RowOf(refused_row::kShape, answer::kRefused),
          RowOf(new_incarnation_row::kShape, answer::kNewIncarnation),
          RowOf(report_row::kShapeWithLine, 0),
          absl::StrCat("*4\r\n:", answer::kDone, "\r\n:1800000000000\r\n", released, granted),
          ":9007199254740991\r\n",
          "-NOSCRIPT No matching script\r\n",
          redis::EncodeNews(news, KeyLayout("holdfast:"))};
}

}  // namespace

Target ScriptReplyTarget() { return {"script_reply", RunScriptReply, ScriptReplySeeds}; }

}  // namespace holdfast::fuzz
