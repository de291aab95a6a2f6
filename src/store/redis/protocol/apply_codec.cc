// SPDX-License-Identifier: Apache-2.0
//
// The part of codec.h that writes the requests of apply.lua.
#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include "absl/container/inlined_vector.h"
#include "absl/strings/str_cat.h"
#include "src/store/redis/protocol/codec.h"
#include "src/store/redis/protocol/in_order.h"
#include "src/store/redis/protocol/request_name.h"

namespace holdfast::redis {
namespace {

using Boolean = StringPacker::Boolean;
using Option = std::pair<absl::string_view, std::variant<Boolean, int64_t, std::string>>;
using Options = absl::InlinedVector<Option, 4>;

// The scripts read 0 as infinite.
int64_t MaxHoldMillis(absl::Duration d) {
  return d == absl::InfiniteDuration() ? 0 : std::max<int64_t>(1, Millis(d));
}

void AddAttempt(const AcquireOp& op, const operation::Attempt& attempt, Options& options) {
  const auto flag = [&](absl::string_view name, bool is_set) {
    if (is_set) options.emplace_back(name, Boolean{true});
  };
  const auto* const acquire = op.as<operation::Acquire>();
  flag("refuse_reentry", attempt.refuse_reentry);
  flag("silent", attempt.silent);
  flag("owner_holds", attempt.owner_holds);
  flag("vouched", op.passes_grace());
  flag("will_agree", acquire != nullptr && acquire->will_agree && ShareToken(op.mode));
  if (attempt.place.number > 0) options.emplace_back("place", absl::StrCat(attempt.place.number));
  if (attempt.waited > absl::ZeroDuration()) options.emplace_back("waited", Millis(attempt.waited));
}

void AddReclaim(const operation::Reclaim& reclaim, Options& options) {
  options.emplace_back("token", reclaim.token);
  options.emplace_back("count", int64_t{reclaim.count});
  std::string ops;
  for (const SharedText& op : reclaim.ops) absl::StrAppend(&ops, op, "\x1f");
  if (!ops.empty()) options.emplace_back("ops", std::move(ops));
}

// What the request has beyond the values of the fast path.
Options OptionsOf(const AcquireOp& op) {
  Options options;
  const auto& [mode, limit, min_hold, note] = op.terms();  // PackAcquire sends the last two
  // The fast path lets the key expire with the lease, so a request with other times names its mode.
  if (mode != Mode::kExclusive || min_hold > op.lease || op.lease > op.max_hold) {
    options.emplace_back("mode", static_cast<int64_t>(mode));
  }
  if (RulesOf(mode).limited) options.emplace_back("limit", int64_t{limit});
  if (op.own_limit) options.emplace_back("own_limit", int64_t{1});
  if (op.release_delay > absl::ZeroDuration()) {
    options.emplace_back("delay", Millis(op.release_delay));
  }
  if (op.held_for > absl::ZeroDuration()) options.emplace_back("age", Millis(op.held_for));
  if (const operation::Attempt* attempt = op.attempt()) AddAttempt(op, *attempt, options);
  if (const auto* reclaim = op.as<operation::Reclaim>()) AddReclaim(*reclaim, options);
  return options;
}

Options OptionsOf(const PassOnOp& op) {
  return {{"action", static_cast<int64_t>(op.kind)},
          {"daemon", std::string(op.place.daemon)},
          {"place", absl::StrCat(op.place.number)}};
}

void PackOptions(const Options& options, StringPacker* out) {
  if (options.empty()) return out->Nothing(1);
  out->BeginMap(options.size());
  for (const auto& [name, value] : options) {
    out->Arg(name);
    std::visit([out](const auto& one) { out->Arg(one); }, value);
  }
}

InOrder<StringPacker> PackHold(const HoldRef& hold, absl::string_view op_id, StringPacker* out) {
  using namespace request_value;
  return InOrder(out, kOwner)
      .Put(kOwner, hold.owner)
      .Put(kHoldField, field::kHold, hold.hold_id)
      .Put(kOpsField, field::kOps, hold.hold_id)
      .Put(kOp, op_id, op_id.empty() ? "" : "\x1f");
}

void PackAcquire(const AcquireOp& op, StringPacker* out) {
  static_assert(std::variant_size_v<AcquireOp::Operation> == op_kind::kReclaim + 1);
  using namespace request_value;
  const KnownRecord known = RecordOfGrant(op, /*granted=*/1);
  const bool ends_with_key = known.granted != 0;
  PackHold(op.hold, op.op_id, out)
      .Put(kTerms, "\x1f", ends_with_key ? lease_mark::kEndsWithKey : "",
           ends_with_key ? int64_t{known.lease} : Millis(op.lease), "\x1f",
           MaxHoldMillis(op.max_hold), "\x1f", Millis(op.min_hold), "\x1f", op.hold.epoch, "\x1f",
           op.hold.session)
      .Put(kLease, Millis(op.lease))
      .End(kNote);
  op.note.empty() ? out->Nothing(1) : out->Arg(op.note);
  const operation::Attempt* const attempt = op.attempt();
  const size_t who_length = absl::AlphaNum(op.hold.epoch).size() + 1 + op.hold.session.size();
  InOrder(out, kOthersWait)
      .Put(kOthersWait, Boolean{attempt != nullptr && attempt->others_wait})
      .Put(kKind, static_cast<int64_t>(op.operation.index()))
      .Put(kQueue, static_cast<int64_t>(attempt != nullptr ? attempt->queue : QueueAction::kNone))
      .Put(kHandoff, Boolean{false})
      .Put(kWhoLength, static_cast<int64_t>(who_length))
      .End(kOptions);
  PackOptions(OptionsOf(op), out);
}

op_kind::Kind KindOf(const ReleaseOp& op) {
  if (op.kind == ReleaseKind::kUndo) return op_kind::kUndo;
  if (op.kind == ReleaseKind::kAll) return op_kind::kReleaseHold;
  return op.repeated ? op_kind::kReleaseAgain : op_kind::kRelease;
}

void PackRelease(const ReleaseOp& op, bool handoff, StringPacker* out) {
  using namespace request_value;
  const bool needs_op = op.kind != ReleaseKind::kAll;
  PackHold(op.hold, needs_op ? absl::string_view(op.op_id) : "", out)
      .Put(kTerms, op.hold.epoch, "\x1f", op.hold.session)
      .End(kLease);
  out->Nothing(kKind - kLease);
  out->Arg(int64_t{KindOf(op)});
  out->Nothing(kHandoff - kQueue);
  out->Arg(Boolean{handoff});
  if (!op.timed_out) return out->Nothing(kCount - kWhoLength);
  out->Nothing(kOptions - kWhoLength);
  PackOptions({{"timed_out", Boolean{true}}}, out);
}

void PackPassOn(const PassOnOp& op, StringPacker* out) {
  using namespace request_value;
  PackHold({}, "", out).End(kTerms);
  out->Nothing(kKind - kTerms);
  out->Arg(int64_t{op_kind::kPassOn});
  out->Nothing(kOptions - kQueue);
  PackOptions(OptionsOf(op), out);
}

}  // namespace

KnownRecord RecordOfGrant(const AcquireOp& op, int64_t granted) {
  const bool can = RulesOf(op.mode).alone && !op.hold.session.empty() &&
                   op.min_hold <= absl::ZeroDuration() &&
                   op.release_delay <= absl::ZeroDuration() && op.lease >= kLeastKnownLease &&
                   op.lease <= op.max_hold && op.attempt() != nullptr;
  if (!can) return {};
  const int64_t ahead = Millis(op.lease) * kLeasesAhead;
  const int64_t max_hold = MaxHoldMillis(op.max_hold);
  constexpr int kFields = 4;  // the owner, the token, and the hold's record and ops
  return KnownRecord::Of(granted, max_hold == 0 ? ahead : std::min(ahead, max_hold),
                         max_hold == 0 ? 0 : granted + max_hold,
                         kFields + int{!op.note.empty()} + int{op.attempt()->others_wait});
}

bool IsApplied(const StoreRequest& request) {
  return std::holds_alternative<AcquireOp>(request.op) ||
         std::holds_alternative<ReleaseOp>(request.op) ||
         std::holds_alternative<PassOnOp>(request.op);
}

bool FitsFastPath(const StoreRequest& request) {
  if (const auto* release = std::get_if<ReleaseOp>(&request.op)) {
    if (release->timed_out) return false;
    return KindOf(*release) == op_kind::kRelease || KindOf(*release) == op_kind::kReleaseHold;
  }
  const auto* const op = std::get_if<AcquireOp>(&request.op);
  return op != nullptr && op->is<operation::Acquire>() && !Dequeues(op->attempt()->queue) &&
         OptionsOf(*op).empty();
}

void EncodeApply(absl::Span<const StoreRequest> requests, const std::string& marker,
                 const std::string& instance, int64_t cautious_ms, const KeyLayout& layout,
                 StringPacker* packer, RespWriter* out) {
  out->Arg(static_cast<int64_t>(1 + requests.size()));
  out->Arg(layout.state_key());
  for (const StoreRequest& request : requests) layout.PutLockKey(NameOf(request), out);
  packer->Begin();
  packer->ReserveOffset();
  packer->Arg(CalmOf(marker, layout));
  for (size_t i = 0; i < requests.size(); ++i) {
    const StoreRequest& request = requests[i];
    if (const auto* acquire = std::get_if<AcquireOp>(&request.op)) {
      PackAcquire(*acquire, packer);
    } else if (const auto* pass_on = std::get_if<PassOnOp>(&request.op)) {
      PackPassOn(*pass_on, packer);
    } else {
      const bool handoff = i + 1 < requests.size() && FollowsRelease(request, requests[i + 1]);
      PackRelease(std::get<ReleaseOp>(request.op), handoff, packer);
    }
  }
  packer->Mark();
  packer->Arg(cautious_ms);
  packer->Arg(instance);
  layout.PutQueuePrefix(packer);
  packer->Arg(layout.AliveKey());
  packer->Arg(marker);
  InOrder(out, apply_arg::kRequests)
      .Put(apply_arg::kRequests, packer->Packed())
      .End(apply_arg::kEnd);
}

}  // namespace holdfast::redis
