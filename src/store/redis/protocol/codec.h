// SPDX-License-Identifier: Apache-2.0
//
// Requests as script calls, and the scripts' answers as results. Pure: no
// connection, no clock.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/types/span.h"
#include "src/base/store_types.h"
#include "src/store/redis/net/resp_writer.h"
#include "src/store/redis/protocol/answer_words.h"
#include "src/store/redis/protocol/key_layout.h"
#include "src/store/redis/protocol/known_records.h"
#include "src/store/redis/protocol/request_words.h"
#include "src/store/redis/protocol/string_packer.h"

struct redisReply;

namespace holdfast::redis {

using Result = decltype(StoreReply::result);

// ---- Encoding: what follows "EVALSHA <sha>" ----

// How many arguments EncodeX writes.
// The count of keys, the keys, and the arguments up to `end`, which count from 1.
inline constexpr size_t CallArgs(size_t keys, size_t end) { return 1 + keys + (end - 1); }
inline size_t ApplyArgs(size_t ops) { return CallArgs(1 + ops, apply_arg::kEnd); }
inline constexpr size_t kForceArgs = CallArgs(2, force_arg::kEnd);
inline constexpr size_t kWatchArgs = CallArgs(1, watch_arg::kEnd);
inline constexpr size_t kBeatArgs = CallArgs(1, beat_arg::kEnd);
inline constexpr size_t kRegistryArgs = CallArgs(registry_key::kEnd - 1, registry_arg::kEnd);
inline size_t RenewArgs(size_t ops) { return CallArgs(1 + ops, renew_arg::kEnd); }
inline size_t LookArgs(size_t names, bool one) {
  return CallArgs(names, one ? look_arg::kEnd : look_arg::kEndOfList);
}

// Rounded up.
int64_t Millis(absl::Duration d);

// What a hold's record says of its session.
std::string WhoOf(const HoldRef& hold);

// What calm() in fast.lua expects. In a cluster that is the marker. Otherwise it is the value of
// state_field::kCalm: the marker with its incarnation shortened, because it is read so often. The
// opening, a time in us, is nearly unique by itself.
std::string CalmOf(absl::string_view marker, const KeyLayout& layout);

// What goes through apply.lua: acquires, releases, and what looks after lines.
bool IsApplied(const StoreRequest& request);

// Whether the fast path serves such a request, provided that its key is uncontended.
bool FitsFastPath(const StoreRequest& request);

// The record that the grant of a free key writes for a hold that can end with its key; nothing
// where another one is written. `granted`: when that is, ms by the server's clock.
KnownRecord RecordOfGrant(const AcquireOp& op, int64_t granted);

// `requests` are carried out in their order in one step. `life` is the daemon's.
void EncodeApply(absl::Span<const StoreRequest> requests, const std::string& marker,
                 const std::string& life, const KeyLayout& layout, StringPacker* packer,
                 RespWriter* out);
void EncodeBeat(const std::string& marker, const std::string& life, const KeyLayout& layout,
                RespWriter* out);
// See registry_arg.
struct RegistryCall {
  std::string life;
  bool reclaimed = false;
  std::optional<absl::Duration> leaves;
  int64_t reset = 0;
  int64_t wants_reset = 0;
};
void EncodeRegistry(const std::string& marker, const RegistryCall& call, const KeyLayout& layout,
                    RespWriter* out);
void EncodeForce(const ForceOp& op, const std::string& after, const std::string& marker,
                 const KeyLayout& layout, RespWriter* out);
// Somebody watches, for limits::kWatchSpan.
void EncodeWatch(const std::string& marker, const KeyLayout& layout, RespWriter* out);
struct Renewal {
  const RenewOp* op = nullptr;
  KnownRecord known;  // nothing: or it cannot be used
};
struct RenewalPackers {
  StringPacker ops;
  StringPacker rest;
};
// `from`: what the server's clock should say, ms; 0 where that is not known, and no record.
void EncodeRenew(absl::Span<const Renewal> renewals, int64_t from, const std::string& marker,
                 const KeyLayout& layout, RenewalPackers* packers, RespWriter* out);
// The deadline of one that uses a known record.
int64_t DeadlineOf(const RenewOp& op, int64_t from);
// `after`: of one key alone, after which holder to go on; null: of each key of a list.
void EncodeLook(absl::Span<const KeyName> names, size_t max_holders, const std::string* after,
                const KeyLayout& layout, RespWriter* out);

// ---- Decoding ----

// What the answer to a call says before its results.
struct Outcome {
  enum class Kind {
    kDone,
    // The script found another incarnation's data, opened a grace period and did nothing else.
    kNewIncarnation,
    kMalformed,
  };
  Kind kind = Kind::kMalformed;
  int64_t now_ms = 0;  // the server's clock, since 1970
  absl::Duration grace;
  bool watched = false;       // somebody watches
  bool keys_watched = false;  // a key of this call, if it is one of apply.lua
  // kDone: what is answered to each request.
  const redisReply& Row(size_t i) const;
  absl::Span<redisReply* const> rows;
  // In their place, from a fast path: the last request's row. A token then gives the time, too.
  const redisReply* alone = nullptr;
  bool handoff = false;  // with `alone`: the release in front of that request has freed the key
};
Outcome DecodeOutcome(const redisReply& reply, size_t requests);

// A row that is a number other than 0.
bool SaysYes(const redisReply& row);

// `row` answers `op`: a number alone leaves out what follows from it. All cells of a row are there,
// and in range, or the result is Unexpected().
Result DecodeAcquire(const redisReply& row, const AcquireOp& op);
Result DecodeRelease(const redisReply& row);
// `more`: after which hold to go on; null: that is not asked.
Result DecodeForce(const redisReply& reply, std::string* more = nullptr);

// The answer to a call of renewals.
struct RenewOutcome {
  Outcome call;      // without rows
  int64_t from = 0;  // as the call had it
  // Of each renewal its cells (renewal_cell); none: it was done by its known record.
  std::vector<absl::Span<redisReply* const>> renewals;
};
RenewOutcome DecodeRenewOutcome(const redisReply& reply, size_t ops);
// Of the cells of a row.
Result DecodeRenewal(absl::Span<redisReply* const> row);
inline absl::Span<redisReply* const> RowOfRenewal(absl::Span<redisReply* const> cells) {
  return cells.subspan(renewal_cell::kRow, renewed_row::kCells);
}
// What the other cells and the result say of the record.
KnownRecord DecodeRecord(absl::Span<redisReply* const> cells, const Result& result, int64_t now_ms);
// One that was done by its known record.
Renewed RenewedAsKnown(const RenewOp& op, int64_t from, int64_t now_ms, const KnownRecord& record);

// One row of inspect.lua. `more`: after which holder to go on; empty: those were all.
using LookedAt = std::variant<KeyReport, StoreFailure>;
LookedAt DecodeReport(const redisReply& reply, KeyName name, std::string* more = nullptr);

// ---- Errors ----

enum class ErrorKind {
  kNoScript,  // the server forgot its scripts
  kUnfit,     // the server cannot serve now (loading, busy, replica): as if unreachable
  kWrongType,
  kOutOfMemory,
  kOther,
};
ErrorKind KindOfError(absl::string_view message);
// Whether a whole call that was answered so did nothing: the server looks before it runs a script.
bool SaysSoBeforeAll(absl::string_view message);
// What the server does not do for now, in its words: kRefused, kOutOfMemory, or where another
// connection may find it fit, kUnreachable.
StoreFailure Refusal(absl::string_view message, bool maybe_applied);

StoreFailure NoLock();
// For an answer of a kind or shape that is not known: kOther, maybe applied. To be logged.
StoreFailure Unexpected(const redisReply& reply);

}  // namespace holdfast::redis
