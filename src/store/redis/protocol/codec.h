// SPDX-License-Identifier: Apache-2.0
//
// Encodes store requests as calls of the Lua scripts, and decodes the scripts' responses into
// results. It uses no connection and no clock. request_words.h defines the arguments, and
// answer_words.h the rows of a response and their cells.
//
// Every call that writes carries the marker that the daemon expects. The marker is a stored value
// that changes when the server may have lost data (failover/recovery.h). A known record is the
// daemon's copy of a hold's record, which makes a renewal cheaper (known_records.h).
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
#include "src/store/roster.h"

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

// Converts to milliseconds, rounded up.
int64_t Millis(absl::Duration d);

// The epoch and session, as a hold's record has them.
std::string WhoOf(const HoldRef& hold);

// The value that calm() in fast.lua compares with the stored state before a request may take the
// fast path. In a cluster the value is the marker. Otherwise it is that of state_field::kCalm: the
// marker with the server's ids shortened, because it is read so often. The rest of the marker, a
// time in microseconds, is nearly unique by itself.
std::string CalmOf(absl::string_view marker, const KeyLayout& layout);

// Whether apply.lua carries out the request. It handles acquires, releases and changes to wait
// queues.
bool IsApplied(const StoreRequest& request);

// Whether the fast path serves such a request, provided that its key is uncontended.
bool FitsFastPath(const StoreRequest& request);

// The record that the grant of a free key writes, if the hold qualifies for a known record;
// otherwise an empty one. `granted`: the time of the grant, in ms by the server's clock.
KnownRecord RecordOfGrant(const AcquireOp& op, int64_t granted);

// `requests` are carried out in order, atomically. `instance` names the daemon in wait queues.
void EncodeApply(absl::Span<const StoreRequest> requests, const std::string& marker,
                 const std::string& instance, int64_t cautious_ms, const KeyLayout& layout,
                 StringPacker* packer, RespWriter* out);
// The heartbeat of a daemon that has entries in wait queues.
void EncodeBeat(const std::string& marker, const std::string& instance, const KeyLayout& layout,
                RespWriter* out);
// The arguments of registry.lua, which writes this daemon's entry in the list of daemons that may
// hold locks. registry_arg in request_words.h explains them.
struct RegistryCall {
  std::string instance;
  bool reclaimed = false;
  std::optional<absl::Duration> leaves;
  int64_t reset = 0;
  int64_t wants_reset = 0;
  Roster::Request roster = {};
  absl::Duration minimum_hold = {};
  int64_t token = 0;
};
void EncodeRegistry(const std::string& marker, const RegistryCall& call, int64_t cautious_ms,
                    const KeyLayout& layout, RespWriter* out);
// `after`: the hold after which a force-release of many holds continues; empty at first.
void EncodeForce(const ForceOp& op, const std::string& after, const std::string& marker,
                 int64_t cautious_ms, const KeyLayout& layout, RespWriter* out);
// Records at the server, for limits::kWatchSpan, that this daemon has a watch.
void EncodeWatch(const std::string& marker, const KeyLayout& layout, RespWriter* out);
struct Renewal {
  const RenewOp* op = nullptr;
  KnownRecord known;  // empty if it is unknown or cannot be used
};
// Reused buffers for the two packed arguments of a renewal call (renew_arg).
struct RenewalPackers {
  StringPacker ops;
  StringPacker rest;
};
// `from`: the predicted time of the server's clock, in ms. It is 0 if that is unknown, and no known
// record is used then.
void EncodeRenew(absl::Span<const Renewal> renewals, int64_t from, const std::string& marker,
                 int64_t cautious_ms, const KeyLayout& layout, RenewalPackers* packers,
                 RespWriter* out);
// The deadline of a renewal that uses a known record.
int64_t DeadlineOf(const RenewOp& op, int64_t from);
// A call of inspect.lua. `after`: for a single key, the holder after which to continue; null for a
// listing.
void EncodeLook(absl::Span<const KeyName> names, size_t max_holders, const std::string* after,
                int64_t cautious_ms, const KeyLayout& layout, RespWriter* out);

// ---- Decoding ----

// The part of a call's response that precedes its requests' results.
struct Outcome {
  enum class Kind {
    kDone,
    // The script found a marker other than the expected one. It began a grace period and did
    // nothing else.
    kNewIncarnation,
    kMalformed,
  };
  Kind kind = Kind::kMalformed;
  int64_t now_ms = 0;         // the server's clock, since 1970
  absl::Duration grace;       // kNewIncarnation: what remains of the grace period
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
  int64_t from = 0;  // the predicted server time that was passed to EncodeRenew()
  // Each renewal's cells (renewal_cell); none if it was renewed by its known record.
  std::vector<absl::Span<redisReply* const>> renewals;
};
RenewOutcome DecodeRenewOutcome(const redisReply& reply, size_t ops);
// `row` is the result of RowOfRenewal().
Result DecodeRenewal(absl::Span<redisReply* const> row);
inline absl::Span<redisReply* const> RowOfRenewal(absl::Span<redisReply* const> cells) {
  return cells.subspan(renewal_cell::kRow, renewed_row::kCells);
}
// The known record of a hold that was just renewed, from the renewal's cells and its result.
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
// Whether a call with this error did nothing, because the server has refused the whole call or the
// script's first write.
bool SaysSoBeforeAll(absl::string_view message);
// A temporary failure with the server's message: kRefused, kOutOfMemory, or kUnreachable if a new
// connection may succeed.
StoreFailure Refusal(absl::string_view message, bool maybe_applied);

// The permanent failure for a key whose data is not a lock.
StoreFailure NoLock();
// For a response of an unknown kind or shape: kOther, maybe applied. The caller logs it.
StoreFailure Unexpected(const redisReply& reply);

}  // namespace holdfast::redis
