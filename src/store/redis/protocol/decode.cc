// SPDX-License-Identifier: Apache-2.0
//
// The part of codec.h that decodes responses. Each kind of row has its own cells (answer_words.h).
// A row of an unknown kind or shape gives Unexpected(), and nothing of it is used.
#include <hiredis/hiredis.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/answer_shape.h"
#include "src/store/redis/protocol/answer_words.h"
#include "src/store/redis/protocol/codec.h"

namespace holdfast::redis {
namespace {

// The scripts write -1 for infinite.
absl::Duration FromMillis(int64_t ms) {
  return ms < 0 ? absl::InfiniteDuration() : absl::Milliseconds(ms);
}

// For cells whose kind is known.
int64_t Int(const redisReply& row, size_t i) { return row.element[i]->integer; }
bool Flag(const redisReply& row, size_t i) { return Int(row, i) != 0; }
uint32_t Count(const redisReply& row, size_t i) { return static_cast<uint32_t>(Int(row, i)); }
absl::Duration Span(const redisReply& row, size_t i) { return FromMillis(Int(row, i)); }
std::string Text(const redisReply& row, size_t i) {
  return {row.element[i]->str, row.element[i]->len};
}
Mode ModeAt(const redisReply& row, size_t i) { return static_cast<Mode>(Int(row, i)); }

// The code of a row or of a bare number; -1 if it has none.
int64_t ReplyCode(const redisReply& reply) {
  const redisReply* code = &reply;
  if (reply.type == REDIS_REPLY_ARRAY && reply.elements > 0) code = reply.element[kCodeCell];
  return code->type == REDIS_REPLY_INTEGER ? code->integer : -1;
}

std::optional<std::vector<HolderState>> DecodeHolders(const redisReply& rows, Mode mode) {
  std::vector<HolderState> holders;
  holders.reserve(rows.elements);
  for (size_t i = 0; i < rows.elements; ++i) {
    const redisReply& row = *rows.element[i];
    using namespace holder_row;
    if (!HasCells(row, kShape)) return std::nullopt;
    holders.push_back({Text(row, kOwner), Text(row, kHoldId), Text(row, kSession), mode,
                       Count(row, kCount), Text(row, kNote), Span(row, kHeldFor),
                       Span(row, kExpiresIn), Flag(row, kForeign), Int(row, kToken),
                       Span(row, kMaxHoldLeft), Span(row, kMinHoldLeft), Span(row, kReleaseDelay)});
  }
  return holders;
}

// A wait queue's entries are the daemon, byte 31 and a number. Anything else was written by another
// program.
std::vector<Place> DecodeLine(const redisReply& places) {
  std::vector<Place> line;
  for (size_t i = 0; i < places.elements; ++i) {
    const std::string text(places.element[i]->str == nullptr ? "" : Text(places, i));
    const size_t end = text.find('\x1f');
    Place place;
    if (end == std::string::npos || !absl::SimpleAtoi(text.substr(end + 1), &place.number))
      continue;
    place.daemon = text.substr(0, end);
    line.push_back(std::move(place));
  }
  return line;
}

int64_t SentLimitMillis(absl::Duration d) {
  return d == absl::InfiniteDuration()
             ? -1
             : std::max<int64_t>(1,
                                 absl::ToInt64Milliseconds(absl::Ceil(d, absl::Milliseconds(1))));
}

Granted FreshGrant(const AcquireOp& op, int64_t token) {
  const absl::Duration max_hold = FromMillis(SentLimitMillis(op.max_hold));
  const absl::Duration lease = absl::Ceil(op.lease, absl::Milliseconds(1));
  return {op.hold.hold_id, token, 1, 1, std::min(lease, max_hold), max_hold, false};
}

StoreFailure DecodeFailure(const redisReply& row) {
  if (ReplyCode(row) == answer::kRefused && HasCells(row, refused_row::kShape)) {
    return Refusal(Text(row, refused_row::kWords), Flag(row, refused_row::kMaybeApplied));
  }
  if (!HasCells(row, kCodeOnly)) return Unexpected(row);
  switch (ReplyCode(row)) {
    case answer::kNoLock:
      return NoLock();
    case answer::kOutOfMemory:
      return {StoreFailureKind::kOutOfMemory, false, "Redis is out of memory"};
    case answer::kHoldIdInUse:
      return {StoreFailureKind::kOther, false, "the hold id is in use"};
    case answer::kTooManyCounts:
      return {StoreFailureKind::kLimit, false,
              "the owner has reached the maximum hold count for the key"};
    case answer::kTooManyHolds:
      return {StoreFailureKind::kLimit, false, "the key has reached its maximum number of holds"};
    default:
      return Unexpected(row);
  }
}

Result DecodeGone(const redisReply& row) {
  using namespace gone_row;
  if (!HasCells(row, kShape)) return Unexpected(row);
  return HoldGone{Flag(row, kHeld), Count(row, kOwnerCount)};
}

Result DecodeGranted(const redisReply& row) {
  using namespace granted_row;
  if (!HasCells(row, kShape)) return Unexpected(row);
  std::optional<LossReason> revoked;
  if (Int(row, kRevoked) != 0) revoked = static_cast<LossReason>(Int(row, kRevoked));
  return Granted{Text(row, kHoldId),
                 Int(row, kToken),
                 Count(row, kOwnerCount),
                 Count(row, kHoldCount),
                 Span(row, kLeaseLeft),
                 Span(row, kMaxHoldLeft),
                 Flag(row, kReplayed),
                 ModeAt(row, kMode),
                 Flag(row, kMoreFit),
                 Flag(row, kOthersFirst),
                 revoked,
                 Span(row, kHeldFor)};
}

Result DecodeBusy(const redisReply& row) {
  using namespace busy_row;
  if (!HasCells(row, kShape)) return Unexpected(row);
  auto holders = DecodeHolders(*row.element[kHolders], ModeAt(row, kMode));
  if (!holders.has_value()) return Unexpected(row);
  return Busy{*std::move(holders), Span(row, kFreeIn), Text(row, kHandedTo)};
}

}  // namespace

const redisReply& Outcome::Row(size_t i) const {
  static const redisReply kReleased = [] {
    redisReply row = {};
    row.type = REDIS_REPLY_INTEGER;
    row.integer = answer::kReleased;
    return row;
  }();
  if (alone == nullptr) return *rows[i];
  return handoff && i == 0 ? kReleased : *alone;
}

Outcome DecodeOutcome(const redisReply& reply, size_t requests) {
  Outcome outcome;
  const bool is_token = IsToken(reply) && reply.integer != answer::kReleased;
  if (reply.type == REDIS_REPLY_INTEGER && (requests == 1 || (requests == 2 && is_token))) {
    outcome.kind = Outcome::Kind::kDone;
    outcome.alone = &reply;
    outcome.handoff = requests == 2;
    if (is_token) {
      outcome.now_ms = reply.integer / limits::kTokensPerMilli + limits::kTokenEpochUnixMillis;
    }
    return outcome;
  }
  const int64_t code = ReplyCode(reply);
  if (code == answer::kNewIncarnation && HasCells(reply, new_incarnation_row::kShape)) {
    outcome.kind = Outcome::Kind::kNewIncarnation;
    outcome.grace = Span(reply, new_incarnation_row::kGrace);
    outcome.now_ms = Int(reply, new_incarnation_row::kNow);
  } else if ((code == answer::kDone || code == answer::kDoneAndWatched ||
              code == answer::kDoneBesideWatchers) &&
             reply.type == REDIS_REPLY_ARRAY && reply.elements == done_row::kCells + requests &&
             reply.element[done_row::kNow]->type == REDIS_REPLY_INTEGER) {
    outcome.kind = Outcome::Kind::kDone;
    outcome.watched = code != answer::kDone;
    outcome.keys_watched = code == answer::kDoneAndWatched;
    outcome.rows = absl::MakeConstSpan(reply.element + done_row::kCells, requests);
    outcome.now_ms = Int(reply, done_row::kNow);
  }
  return outcome;
}

bool IsTrue(const redisReply& row) { return row.type == REDIS_REPLY_INTEGER && row.integer != 0; }

Result DecodeAcquire(const redisReply& row, const AcquireOp& op) {
  if (IsToken(row)) return FreshGrant(op, row.integer);
  if (row.type != REDIS_REPLY_ARRAY) return Unexpected(row);
  switch (ReplyCode(row)) {
    case answer::kFreshlyGrantedBesideOthers: {
      if (!HasCells(row, fresh_row::kShape)) return Unexpected(row);
      Granted granted = FreshGrant(op, Int(row, fresh_row::kToken));
      granted.others_first = true;
      return granted;
    }
    case answer::kGranted:
      return DecodeGranted(row);
    case answer::kBusy:
      return DecodeBusy(row);
    case answer::kReentryRefused:
      return HasCells(row, kCodeOnly) ? Result(ReentryRefused{}) : Unexpected(row);
    case answer::kHoldGone:
      return DecodeGone(row);
    case answer::kInGrace:
      return HasCells(row, in_grace_row::kShape) ? Result(InGrace{Span(row, in_grace_row::kLeft)})
                                                 : Unexpected(row);
    case answer::kModeRefused:
      if (!HasCells(row, mode_refused_row::kShape)) return Unexpected(row);
      return ModeRefused{ModeAt(row, mode_refused_row::kMode),
                         Count(row, mode_refused_row::kLimit)};
    default:
      return DecodeFailure(row);
  }
}

Result DecodeRelease(const redisReply& row) {
  const int64_t code = ReplyCode(row);
  if (row.type == REDIS_REPLY_INTEGER) {
    // The code has no cells.
    if (code == answer::kReleased) {
      return Released{0, 0, true, absl::ZeroDuration()};
    }
    return code == answer::kHoldGone ? Result(HoldGone{}) : Unexpected(row);
  }
  if (code == answer::kHoldGone) return DecodeGone(row);
  if (code != answer::kReleased) return DecodeFailure(row);
  using namespace released_row;
  if (!HasCells(row, kShape)) return Unexpected(row);
  return Released{Count(row, kOwnerCount), Count(row, kHoldCount), Flag(row, kFreed),
                  Span(row, kKeptFor),     Text(row, kHandedTo),   Flag(row, kUnchanged)};
}

Result DecodeForce(const redisReply& reply, std::string* more) {
  if (ReplyCode(reply) != answer::kForced) return DecodeFailure(reply);
  using namespace forced_row;
  if (!HasCells(reply, kShape)) return Unexpected(reply);
  auto holders = DecodeHolders(*reply.element[kHolders], ModeAt(reply, kMode));
  if (!holders.has_value()) return Unexpected(reply);
  if (more != nullptr) *more = Text(reply, kMore);
  return Forced{*std::move(holders), Count(reply, kCount), Span(reply, kOverIn)};
}

RenewOutcome DecodeRenewOutcome(const redisReply& reply, size_t ops) {
  RenewOutcome outcome;
  if (ReplyCode(reply) == answer::kNewIncarnation &&
      reply.elements == new_incarnation_row::kCells) {
    outcome.call = DecodeOutcome(reply, ops);
    return outcome;
  }
  using namespace renewal_cell;
  constexpr size_t kHead = 2;  // the times
  if (reply.type != REDIS_REPLY_ARRAY || reply.elements < kHead) return outcome;
  const auto cells = absl::MakeConstSpan(reply.element, reply.elements);
  const auto is_number = [&](size_t i) { return cells[i]->type == REDIS_REPLY_INTEGER; };
  if ((cells.size() - kHead) % kCells != 0 || !is_number(0) || !is_number(1)) return outcome;
  outcome.renewals.resize(ops);
  for (size_t at = kHead; at < cells.size(); at += kCells) {
    const auto which = static_cast<size_t>(cells[at + kWhich]->integer);
    const bool whole = is_number(at + kWhich) && is_number(at + kGranted) &&
                       is_number(at + kLease) && is_number(at + kFields);
    if (!whole || which >= ops) return outcome;
    outcome.renewals[which] = cells.subspan(at, kCells);
  }
  outcome.call.kind = Outcome::Kind::kDone;
  outcome.call.watched = Int(reply, 0) < 0;
  outcome.call.now_ms = std::abs(Int(reply, 0));
  outcome.from = Int(reply, 1);
  return outcome;
}

KnownRecord DecodeRecord(absl::Span<redisReply* const> cells, const Result& result,
                         int64_t now_ms) {
  const auto* renewed = std::get_if<Renewed>(&result);
  if (renewed == nullptr) return {};
  const bool bounded = renewed->max_hold_remaining != absl::InfiniteDuration();
  return KnownRecord::Of(
      cells[renewal_cell::kGranted]->integer, cells[renewal_cell::kLease]->integer,
      bounded ? now_ms + absl::ToInt64Milliseconds(renewed->max_hold_remaining) : 0,
      cells[renewal_cell::kFields]->integer);
}

Renewed RenewedAsKnown(const RenewOp& op, int64_t from, int64_t now_ms, const KnownRecord& record) {
  const int64_t deadline = DeadlineOf(op, from);
  const int64_t left = std::min(deadline - now_ms, deadline - from);
  return {FromMillis(std::max<int64_t>(left, 0)),
          record.max_hold == 0
              ? absl::InfiniteDuration()
              : FromMillis(std::max<int64_t>(record.granted + record.max_hold - now_ms, 0)),
          op.note};
}

Result DecodeRenewal(absl::Span<redisReply* const> cells) {
  // As a row, so that it is checked like one.
  redisReply row = {};
  row.type = REDIS_REPLY_ARRAY;
  row.elements = cells.size();
  row.element = const_cast<redisReply**>(cells.data());
  switch (ReplyCode(row)) {
    case answer::kRenewed:
      if (!HasCells(row, renewed_row::kShape)) return Unexpected(row);
      return Renewed{Span(row, renewed_row::kLeaseLeft), Span(row, renewed_row::kMaxHoldLeft)};
    case answer::kHoldGone:
      return DecodeGone(row);
    case answer::kNoLock:
      return NoLock();
    case answer::kRefused:
      return DecodeFailure(row);
    default:
      return Unexpected(row);
  }
}

Inspected DecodeReport(const redisReply& reply, KeyName name, std::string* more) {
  if (ReplyCode(reply) == answer::kNoLock || ReplyCode(reply) == answer::kRefused)
    return DecodeFailure(reply);
  using namespace report_row;
  const bool with_line = HasCells(reply, kShapeWithLine);
  if (!with_line && !HasCells(reply, kShape)) return Unexpected(reply);
  KeyReport report;
  report.name = std::move(name);
  report.token = Int(reply, kToken);
  report.kept_for = Span(reply, kKeptFor);
  report.mode = ModeAt(reply, kMode);
  report.limit = Count(reply, kLimit);
  report.holds = Count(reply, kHolds);
  report.reserved = ReplyCode(reply) == key_state::kReserved;
  report.kept_permits = Count(reply, kKeptPermits);
  auto holders = DecodeHolders(*reply.element[kHolders], report.mode);
  if (!holders.has_value()) return Unexpected(reply);
  report.holders = *std::move(holders);
  if (more != nullptr) *more = Text(reply, kMore);
  if (with_line) report.line = DecodeLine(*reply.element[kQueue]);
  return report;
}

ErrorKind KindOfError(absl::string_view message) {
  // Before Redis 7 an error inside a script is quoted in the middle of another message.
  const auto says = [&](absl::string_view word) {
    return absl::StartsWith(message, absl::StrCat(word, " ")) ||
           absl::StrContains(message, absl::StrCat(": -", word, " "));
  };
  if (says("NOSCRIPT")) return ErrorKind::kNoScript;
  if (says("WRONGTYPE") || absl::StrContains(message, "WRONGTYPE Operation")) {
    return ErrorKind::kWrongType;
  }
  if (says("OOM")) return ErrorKind::kOutOfMemory;
  for (absl::string_view word :
       {"LOADING", "BUSY", "MASTERDOWN", "READONLY", "UNBLOCKED", "NOAUTH", "CLUSTERDOWN"}) {
    if (says(word)) return ErrorKind::kUnfit;
  }
  return ErrorKind::kOther;
}

bool SaysSoBeforeAll(absl::string_view message) {
  // Redis returns these errors for a script's first write.
  if (absl::StartsWith(message, "HOLDFAST ")) return true;  // raised by the scripts themselves
  for (absl::string_view word : {"NOREPLICAS ", "MISCONF "}) {
    if (absl::StartsWith(message, word) || absl::StrContains(message, absl::StrCat(": -", word))) {
      return true;
    }
  }
  // These refuse the whole call. Others come from a command inside the script, which may have
  // written before.
  return absl::StartsWith(message, "NOPERM ") && !absl::StrContains(message, "script");
}

StoreFailure Refusal(absl::string_view message, bool maybe_applied) {
  StoreFailure failure{StoreFailureKind::kRefused, maybe_applied, std::string(message)};
  const ErrorKind kind = KindOfError(message);
  if (kind == ErrorKind::kOutOfMemory) failure.kind = StoreFailureKind::kOutOfMemory;
  if (kind == ErrorKind::kUnfit) {
    failure.kind = StoreFailureKind::kUnreachable;
    failure.message = WhyUnfit("a script", message);
  }
  return failure;
}

StoreFailure NoLock() {
  return {StoreFailureKind::kWrongType, false, "the data under the key is not a lock"};
}

StoreFailure Unexpected(const redisReply& reply) {
  std::string text = absl::StrCat("unexpected response from Redis (type ", reply.type);
  if (reply.type == REDIS_REPLY_ARRAY) {
    absl::StrAppend(&text, ", code ", ReplyCode(reply), ", ", reply.elements, " elements");
  }
  absl::StrAppend(&text, ")", reply.str == nullptr ? "" : ": ");
  if (reply.str != nullptr) absl::StrAppend(&text, absl::string_view(reply.str, reply.len));
  return {StoreFailureKind::kOther, true, std::move(text)};
}

}  // namespace holdfast::redis
