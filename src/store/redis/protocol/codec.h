// SPDX-License-Identifier: Apache-2.0
//
// Encodes store requests as script calls, and decodes the scripts' responses into results. It is
// pure: no connection, no clock.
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

// How many arguments each Encode function writes: the number of keys, the keys, and the arguments
// before `end`, which count from 1.
inline constexpr size_t CallArgs(size_t keys, size_t end) { return 1 + keys + (end - 1); }
inline size_t ApplyArgs(size_t ops) { return CallArgs(1 + ops, apply_arg::kEnd); }
inline constexpr size_t kForceArgs = CallArgs(2, force_arg::kEnd);
inline constexpr size_t kWatchArgs = CallArgs(1, watch_arg::kEnd);
inline constexpr size_t kBeatArgs = CallArgs(1, beat_arg::kEnd);
inline constexpr size_t kRegistryArgs = CallArgs(registry_key::kEnd - 1, registry_arg::kEnd);
inline size_t RenewArgs(size_t ops) { return CallArgs(1 + ops, renew_arg::kEnd); }
inline size_t LookArgs(size_t names, bool one) {
  return CallArgs(names, one ? inspect_arg::kEnd : inspect_arg::kEndOfList);
}

// Rounded up.
int64_t Millis(absl::Duration d);

// The epoch and session, as a hold's record has them.
std::string WhoOf(const HoldRef& hold);

// What calm() in fast.lua expects. In a cluster that is the marker. Otherwise it is the value of
// state_field::kCalm: the marker with its incarnation shortened, because it is read so often. The
// opening, a time in us, is nearly unique by itself.
std::string CalmOf(absl::string_view marker, const KeyLayout& layout);

// Whether apply.lua carries it out: acquires, releases and changes to wait queues.
bool IsApplied(const StoreRequest& request);

// Whether the fast path serves such a request, provided that its key is uncontended.
bool FitsFastPath(const StoreRequest& request);

// The record that the grant of a free key writes, if the hold can end with its key; otherwise an
// empty one. `granted`: the time of the grant, in ms by the server's clock.
KnownRecord RecordOfGrant(const AcquireOp& op, int64_t granted);

// `requests` are carried out in order, atomically. `instance` names the daemon in wait queues.
void EncodeApply(absl::Span<const StoreRequest> requests, const std::string& marker,
                 const std::string& instance, const KeyLayout& layout, StringPacker* packer,
                 RespWriter* out);
void EncodeBeat(const std::string& marker, const std::string& instance, const KeyLayout& layout,
                RespWriter* out);
// See registry_arg.
struct RegistryCall {
  std::string instance;
  bool reclaimed = false;
  std::optional<absl::Duration> leaves;
  int64_t reset = 0;
  int64_t wants_reset = 0;
};
void EncodeRegistry(const std::string& marker, const RegistryCall& call, const KeyLayout& layout,
                    RespWriter* out);
void EncodeForce(const ForceOp& op, const std::string& after, const std::string& marker,
                 const KeyLayout& layout, RespWriter* out);
// Announces for limits::kWatchSpan that this daemon watches.
void EncodeWatch(const std::string& marker, const KeyLayout& layout, RespWriter* out);
struct Renewal {
  const RenewOp* op = nullptr;
  KnownRecord known;  // empty if it is unknown or cannot be used
};
struct RenewalPackers {
  StringPacker ops;
  StringPacker rest;
};
// `from`: the predicted time of the server's clock, in ms. It is 0 if that is unknown, and no known
// record is used then.
void EncodeRenew(absl::Span<const Renewal> renewals, int64_t from, const std::string& marker,
                 const KeyLayout& layout, RenewalPackers* packers, RespWriter* out);
// The deadline of a renewal that uses a known record.
int64_t DeadlineOf(const RenewOp& op, int64_t from);
// `after`: for a single key, the holder after which to continue; null for a listing.
void EncodeLook(absl::Span<const KeyName> names, size_t max_holders, const std::string* after,
                const KeyLayout& layout, RespWriter* out);

// ---- Decoding ----

// The part of a call's response that precedes its requests' results.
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
  bool watched = false;       // some daemon watches
  bool keys_watched = false;  // a key of this call is watched; only from apply.lua
  // kDone: the row of each request.
  const redisReply& Row(size_t i) const;
  absl::Span<redisReply* const> rows;
  // A fast path returns only the last request's row. If that is a token, it also gives the time.
  const redisReply* alone = nullptr;
  bool handoff = false;  // with `alone`: the release in front of that request has freed the key
};
Outcome DecodeOutcome(const redisReply& reply, size_t requests);

// Whether the row is a number other than 0.
bool IsTrue(const redisReply& row);

// `row` is the response to `op`. A bare number omits what follows from the request. A missing or
// invalid cell gives Unexpected().
Result DecodeAcquire(const redisReply& row, const AcquireOp& op);
Result DecodeRelease(const redisReply& row);
// Unless it is null, `more` gets the hold after which to continue.
Result DecodeForce(const redisReply& reply, std::string* more = nullptr);

// The response to a call of renewals.
struct RenewOutcome {
  Outcome call;      // without rows
  int64_t from = 0;  // as the call had it
  // Each renewal's cells (renewal_cell); none if it was renewed by its known record.
  std::vector<absl::Span<redisReply* const>> renewals;
};
RenewOutcome DecodeRenewOutcome(const redisReply& reply, size_t ops);
// `row` is the result of RowOfRenewal().
Result DecodeRenewal(absl::Span<redisReply* const> row);
inline absl::Span<redisReply* const> RowOfRenewal(absl::Span<redisReply* const> cells) {
  return cells.subspan(renewal_cell::kRow, renewed_row::kCells);
}
// The hold's record, from the other cells and the result.
KnownRecord DecodeRecord(absl::Span<redisReply* const> cells, const Result& result, int64_t now_ms);
// The result of a renewal that was done by its known record.
Renewed RenewedAsKnown(const RenewOp& op, int64_t from, int64_t now_ms, const KnownRecord& record);

// One row of inspect.lua. `more` gets the holder after which to continue; empty: done.
using Inspected = std::variant<KeyReport, StoreFailure>;
Inspected DecodeReport(const redisReply& reply, KeyName name, std::string* more = nullptr);

// ---- Errors ----

enum class ErrorKind {
  kNoScript,  // the server forgot its scripts
  kUnfit,     // the server cannot serve now (loading, busy, replica): as if unreachable
  kWrongType,
  kOutOfMemory,
  kOther,
};
ErrorKind KindOfError(absl::string_view message);
// Whether a call with this error did nothing, because the server checks for it before it runs a
// script.
bool SaysSoBeforeAll(absl::string_view message);
// A temporary failure with the server's message: kRefused, kOutOfMemory, or kUnreachable if a new
// connection may succeed.
StoreFailure Refusal(absl::string_view message, bool maybe_applied);

StoreFailure NoLock();
// For a response of an unknown kind or shape: kOther, maybe applied. The caller logs it.
StoreFailure Unexpected(const redisReply& reply);

}  // namespace holdfast::redis
