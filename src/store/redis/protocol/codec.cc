// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/protocol/codec.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/redis/protocol/in_place.h"
#include "src/store/redis/protocol/request_name.h"
#include "src/store/redis/protocol/request_words.h"

namespace holdfast::redis {
namespace {

// Rounded up.
int64_t Millis(absl::Duration d) {
  const int64_t whole = absl::ToInt64Milliseconds(d);
  return whole < INT64_MAX && absl::Milliseconds(whole) < d ? whole + 1 : whole;
}

// Infinite is 0 to the scripts.
int64_t LimitMillis(absl::Duration d) {
  return d == absl::InfiniteDuration() ? 0 : std::max<int64_t>(1, Millis(d));
}

template <typename Number>
void AppendFlag(char letter, Number number, std::string* flags) {
  flags->push_back(letter);
  absl::StrAppend(flags, number);
}

bool MarksWaiters(const AcquireOp& op) {
  const operation::Attempt* const attempt = op.attempt();
  return attempt != nullptr && (attempt->others_wait || attempt->queue == QueueAction::kRequeue);
}

// What a grant of a free key writes is what every hold has: nothing else has to be minded.
bool IsShort(const AcquireOp& op, absl::string_view flags) {
  using namespace short_flags;
  const bool known = flags.empty() || flags == kWait || flags == kEnter || flags == kWaitOthers ||
                     flags == kEnterOthers;
  return known && op.min_hold <= op.lease && op.lease <= op.max_hold;
}

// Whether it may take one of the other short paths: to join a few readers or permits, or as an
// exclusive waiter to enter its queue or claim the key.
bool IsPlain(const AcquireOp& op) {
  const auto* const acquire = op.as<operation::Acquire>();
  if (acquire == nullptr) return false;
  const bool special = acquire->refuse_reentry || acquire->silent ||
                       acquire->queue == QueueAction::kRequeue || op.op_id.empty() ||
                       op.min_hold > absl::ZeroDuration() ||
                       acquire->waited > absl::ZeroDuration() ||
                       op.release_delay > absl::ZeroDuration() || op.lease > op.max_hold;
  if (special) return false;
  if (RulesOf(op.mode).alone) return Enqueues(acquire->queue);
  return !acquire->others_wait && !Dequeues(acquire->queue) && !acquire->will_agree;
}

// Whether a call's only request needs nothing but that, where nobody has the key. (A min hold
// counts from the grant, not from when that was asked for.)
// `follows`: it does a release, and says anyway that others wait.
bool IsOrdinary(const AcquireOp& op, absl::string_view flags, bool follows) {
  using namespace short_flags;
  return op.note.empty() && op.min_hold <= absl::ZeroDuration() &&
         op.lease >= kLeastExpectedLease && IsShort(op, flags) &&
         (follows || flags.empty() || flags == kWait || flags == kEnter);
}

// Lease, max hold and min hold.
std::string TimesOf(const AcquireOp& op, bool is_short) {
  const int64_t max_hold = LimitMillis(op.max_hold);
  const KnownRecord known = is_short ? RecordOfGrant(op, /*granted=*/1) : KnownRecord();
  if (known.granted != 0) {
    return absl::StrCat(lease_mark::kEndsWithKey, known.lease, "\x1f", max_hold, "\x1f", 0);
  }
  return absl::StrCat(Millis(op.lease), "\x1f", max_hold, "\x1f", Millis(op.min_hold));
}

// Byte 30 tells apply_reclaim.lua that a list follows, and keeps it from matching a stored op.
std::string OpsOf(const operation::Reclaim* reclaim) {
  std::string ops;
  if (reclaim == nullptr) return ops;
  for (const SharedText& op : reclaim->ops)
    absl::StrAppend(&ops, ops.empty() ? "\x1e" : "\x1f", op);
  return ops;
}

// `expected`: null where the request has no call for itself, or for itself and the release that it
// `follows`.
void EncodeAcquire(const AcquireOp& op, const Expected* expected, bool follows, StringPacker* out) {
  using namespace op_value;
  const std::string flags = FlagsOf(op);
  const int64_t lease = Millis(op.lease);
  const bool is_short = IsShort(op, flags);
  const bool foreseen = expected != nullptr && expected->now != 0 && IsOrdinary(op, flags, follows);
  InPlace(out, kOwner)
      .Put(kOwner, op.hold.owner)
      .Put(kHold, field::kHold, op.hold.hold_id)
      .Put(kOps, field::kOps, op.hold.hold_id)
      .Put(kWho, foreseen ? absl::StrCat("1\x1f", expected->now) : "", "\x1f",
           TimesOf(op, is_short), "\x1f", op.hold.epoch, "\x1f", op.hold.session)
      .Put(kOpId, op.op_id, OpsOf(op.as<operation::Reclaim>()), "\x1f")
      .Put(kShort, is_short      ? lease
                   : IsPlain(op) ? -lease
                                 : 0)
      .End(kEnds);
  if (foreseen) {
    InPlace(out, kEnds)
        .Put(kEnds, absl::StrCat(expected->now + lease))
        .Put(kFresh, absl::StrCat(expected->token))
        .End(kKind);
  } else {
    out->Nothing(kKind - kEnds);
  }
  InPlace(out, kKind)
      .Put(kKind, op_kind::kAcquire)
      .Put(kFlags, flags)
      .Put(kNote, op.note)
      .End(kCount);
}

absl::string_view KindOf(const ReleaseOp& op) {
  if (op.kind == ReleaseKind::kUndo) return op_kind::kUndo;
  if (op.kind == ReleaseKind::kAll) return op_kind::kReleaseHold;
  return op.repeated ? op_kind::kReleaseAgain : op_kind::kReleaseOne;
}

void EncodeRelease(const ReleaseOp& op, bool followed, StringPacker* out) {
  using namespace op_value;
  InPlace(out, kOwner)
      .Put(kOwner, op.hold.owner)
      .Put(kHold, field::kHold, op.hold.hold_id)
      .Put(kOps, field::kOps, op.hold.hold_id)
      .Put(kWho, op.hold.epoch, "\x1f", op.hold.session)
      .Put(kOpId, op.op_id)
      .Put(kShort, int64_t{followed})
      .End(kEnds);
  out->Nothing(kKind - kEnds);
  InPlace(out, kKind).Put(kKind, KindOf(op)).End(kFlags);
  out->Nothing(kCount - kFlags);
}

absl::string_view HowOf(PassOnOp::Kind kind) {
  switch (kind) {
    case PassOnOp::Kind::kWriterGone:
      return pass_on::kWriterGone;
    case PassOnOp::Kind::kLeave:
      return pass_on::kLeave;
    case PassOnOp::Kind::kLeaveAll:
      return pass_on::kLeaveAll;
    case PassOnOp::Kind::kUnclaimed:
      break;
  }
  return pass_on::kUnclaimed;
}

void EncodePassOn(const PassOnOp& op, StringPacker* out) {
  using namespace pass_on_value;
  InPlace(out, kNumber)
      .Put(kNumber, absl::StrCat(op.place.number))
      .Put(kHow, HowOf(op.kind))
      .Put(kDaemon, op.place.daemon)
      .End(kEnd);
  out->Nothing(size_t{op_value::kKind} - size_t{kEnd});
  InPlace(out, op_value::kKind).Put(op_value::kKind, op_kind::kPassOn).End(op_value::kFlags);
  out->Nothing(op_value::kCount - op_value::kFlags);
}

// What the script compares; `before`: the one that was packed before.
void EncodeKnown(const Renewal& renewal, int64_t from, const Renewal* before, StringPacker* out) {
  using namespace renew_value;
  const RenewOp& op = *renewal.op;
  renewal.known.Spell(op.hold, [out](const auto&... parts) {
    InPlace(out, kKnown).Put(kKnown, parts...).End(kTill);
  });
  if (before != nullptr && before->op->lease == op.lease) {
    out->Nothing(1);
  } else {
    InPlace(out, kTill).Put(kTill, absl::StrCat(DeadlineOf(op, from))).End(kFields);
  }
  if (before != nullptr && before->known.fields == renewal.known.fields) {
    out->Nothing(1);
  } else {
    InPlace(out, kFields).Put(kFields, int64_t{renewal.known.fields}).End(kCount);
  }
}

// What it needs where it cannot do with that.
void EncodeRest(const Renewal& renewal, StringPacker* out) {
  using namespace renew_rest;
  const RenewOp& op = *renewal.op;
  InPlace begin(out, kOwner);
  begin.Put(kOwner, op.hold.owner);
  if (renewal.known.granted != 0) return out->Nothing(kEnd - kLease);
  const std::string agreed =
      op.agreed.has_value()
          ? absl::StrCat(kOneOfSeveral, kAgreed, op.agreed->token, ",", op.agreed->count, ",")
          : "";
  const bool alone = RulesOf(op.mode).alone;
  begin.Put(kLease, absl::StrCat(agreed, alone ? "" : kOneOfSeveral, Millis(op.lease)))
      .Put(kWho, WhoOf(op.hold))
      .End(kEnd);
}

}  // namespace

std::string WhoOf(const HoldRef& hold) { return absl::StrCat(hold.epoch, "\x1f", hold.session); }

KnownRecord RecordOfGrant(const AcquireOp& op, int64_t granted) {
  const bool can = RulesOf(op.mode).alone && !op.hold.session.empty() &&
                   op.min_hold <= absl::ZeroDuration() &&
                   op.release_delay <= absl::ZeroDuration() && op.lease >= kLeastKnownLease &&
                   op.lease <= op.max_hold;
  if (!can) return {};
  const int64_t ahead = Millis(op.lease) * kLeasesAhead;
  const int64_t max_hold = LimitMillis(op.max_hold);
  constexpr int kFields = 4;  // the owner, the token, and the hold's record and ops
  return KnownRecord::Of(granted, max_hold == 0 ? ahead : std::min(ahead, max_hold),
                         max_hold == 0 ? 0 : granted + max_hold,
                         kFields + int{!op.note.empty()} + int{MarksWaiters(op)});
}

std::string CalmOf(absl::string_view marker) {
  constexpr size_t kOfServer = 8;
  const size_t end = marker.find('/');
  if (end == absl::string_view::npos) return std::string(marker);
  return absl::StrCat(marker.substr(0, std::min(end, kOfServer)), marker.substr(end));
}

std::string FlagsOf(const AcquireOp& op) {
  std::string flags;
  const operation::Attempt unqueued{.silent = op.is<operation::Reclaim>()};
  const operation::Attempt& attempt = op.attempt() != nullptr ? *op.attempt() : unqueued;
  const auto* const acquire = op.as<operation::Acquire>();
  if (attempt.refuse_reentry) flags += flag::kRefuseReentry;
  if (op.is<operation::Probe>()) flags += flag::kOnlyReentry;
  if (op.passes_grace() && !op.is<operation::Reclaim>()) flags += flag::kVouched;
  if (op.replays()) flags += flag::kReplayOnly;
  if (Waits(attempt.queue)) flags += flag::kWillWait;
  if (Enqueues(attempt.queue)) flags += flag::kEnters;
  if (MarksWaiters(op)) flags += flag::kOthersWait;
  if (attempt.queue == QueueAction::kRequeue) flags += flag::kGoesToEnd;
  if (attempt.queue == QueueAction::kDequeue) flags += flag::kLeaves;
  if (attempt.place.number > 0) AppendFlag(flag::kPlace, attempt.place.number, &flags);
  if (attempt.waited > absl::ZeroDuration()) {
    AppendFlag(flag::kWaited, Millis(attempt.waited), &flags);
  }
  if (attempt.silent) flags += flag::kUntold;
  if (acquire != nullptr && acquire->will_agree && ShareToken(op.mode)) flags += flag::kWillAgree;
  absl::StrAppend(&flags, MarkOf(op.mode));
  if (RulesOf(op.mode).limited) absl::StrAppend(&flags, op.limit);
  if (op.release_delay > absl::ZeroDuration()) {
    AppendFlag(flag::kDelay, Millis(op.release_delay), &flags);
  }
  if (const auto* reclaim = op.as<operation::Reclaim>()) {
    AppendFlag(flag::kReclaim, reclaim->count, &flags);
    AppendFlag(flag::kUnderToken, reclaim->token, &flags);
  }
  return flags;
}

bool IsApplied(const StoreRequest& request) {
  return std::holds_alternative<AcquireOp>(request.op) ||
         std::holds_alternative<ReleaseOp>(request.op) ||
         std::holds_alternative<PassOnOp>(request.op);
}

void EncodeApply(absl::Span<const StoreRequest> requests, const Expected& expected,
                 const std::string& marker, const std::string& life, const KeyLayout& layout,
                 StringPacker* packer, RespWriter* out) {
  out->Arg(static_cast<int64_t>(1 + requests.size()));
  out->Arg(layout.state_key());
  for (const StoreRequest& request : requests) layout.PutLockKey(NameOf(request), out);
  const bool passes_on = requests.size() == 2 && FollowsRelease(requests[0], requests[1]);
  packer->Begin();
  packer->Arg(CalmOf(marker));
  for (size_t i = 0; i < requests.size(); ++i) {
    const StoreRequest& request = requests[i];
    if (const auto* acquire = std::get_if<AcquireOp>(&request.op)) {
      const bool is_foreseen = requests.size() == 1 || (passes_on && i == 1);
      EncodeAcquire(*acquire, is_foreseen ? &expected : nullptr, passes_on, packer);
    } else if (const auto* pass_on = std::get_if<PassOnOp>(&request.op)) {
      EncodePassOn(*pass_on, packer);
    } else {
      const bool followed = i + 1 < requests.size() && FollowsRelease(request, requests[i + 1]);
      EncodeRelease(std::get<ReleaseOp>(request.op), followed, packer);
    }
    if (i > 0) continue;
    packer->Arg(marker);
    packer->Arg(life);
  }
  InPlace(out, apply_arg::kOps).Put(apply_arg::kOps, packer->Packed()).End(apply_arg::kEnd);
}

void EncodeBeat(const std::string& marker, const std::string& life, const KeyLayout& layout,
                RespWriter* out) {
  out->Arg(int64_t{1});
  out->Arg(layout.state_key());
  InPlace(out, call_arg::kMarker)
      .Put(call_arg::kMarker, marker)
      .Put(beat_arg::kLife, life)
      .End(beat_arg::kEnd);
}

void EncodeRegistry(const std::string& marker, const RegistryCall& call, const KeyLayout& layout,
                    RespWriter* out) {
  static_assert(registry_key::kDaemons == 2 && registry_key::kReplicas == 3);
  out->Arg(int64_t{registry_key::kEnd - 1});
  out->Arg(layout.state_key());
  out->Arg(layout.DaemonsKey());
  out->Arg(layout.ReplicasKey());
  InPlace(out, call_arg::kMarker)
      .Put(call_arg::kMarker, marker)
      .Put(registry_arg::kLife, call.life)
      .Put(registry_arg::kReclaimed, call.reclaimed ? kYes : "")
      .Put(registry_arg::kLeaves, call.leaves.has_value() ? absl::StrCat(Millis(*call.leaves)) : "")
      .Put(registry_arg::kReset, absl::StrCat(call.reset))
      .Put(registry_arg::kWantsReset, absl::StrCat(call.wants_reset))
      .End(registry_arg::kEnd);
}

void EncodeForce(const ForceOp& op, const std::string& after, const std::string& marker,
                 const KeyLayout& layout, RespWriter* out) {
  out->Arg(int64_t{2});
  out->Arg(layout.state_key());
  layout.PutLockKey(op.name, out);
  const bool bounded = op.within != absl::InfiniteDuration();
  InPlace(out, call_arg::kMarker)
      .Put(call_arg::kMarker, marker)
      .Put(force_arg::kHoldId, op.hold_id)
      .Put(force_arg::kImmediate, op.immediate ? kYes : "")
      .Put(force_arg::kWithin, bounded ? absl::StrCat(Millis(op.within)) : "")
      .Put(force_arg::kAfter, after)
      .Put(force_arg::kRevocation, absl::StrCat(kRevocationOp, static_cast<int>(op.reason)))
      .Put(force_arg::kEpoch, op.epoch.has_value() ? absl::StrCat(*op.epoch) : "")
      .End(force_arg::kEnd);
}

void EncodeWatch(const std::string& marker, const KeyLayout& layout, RespWriter* out) {
  out->Arg(int64_t{1});
  out->Arg(layout.state_key());
  InPlace(out, call_arg::kMarker)
      .Put(call_arg::kMarker, marker)
      .Put(watch_arg::kSpan, Millis(limits::kWatchSpan))
      .End(watch_arg::kEnd);
}

int64_t DeadlineOf(const RenewOp& op, int64_t from) { return from + Millis(op.lease); }

void EncodeRenew(absl::Span<const Renewal> renewals, int64_t from, const std::string& marker,
                 const KeyLayout& layout, RenewalPackers* packers, RespWriter* out) {
  out->Arg(static_cast<int64_t>(1 + renewals.size()));
  out->Arg(layout.state_key());
  packers->ops.Begin();
  packers->rest.Begin();
  const Renewal* before = nullptr;
  for (const Renewal& renewal : renewals) {
    using namespace renew_value;
    layout.PutLockKey(renewal.op->hold.name, out);
    InPlace(&packers->ops, kHold).Put(kHold, field::kHold, renewal.op->hold.hold_id).End(kKnown);
    if (renewal.known.granted != 0) {
      EncodeKnown(renewal, from, before, &packers->ops);
      before = &renewal;
    } else {
      packers->ops.Nothing(kCount - kKnown);
    }
    EncodeRest(renewal, &packers->rest);
  }
  InPlace(out, call_arg::kMarker)
      .Put(call_arg::kMarker, marker)
      .Put(renew_arg::kOps, packers->ops.Packed())
      .Put(renew_arg::kRest, packers->rest.Packed())
      .Put(renew_arg::kFrom, from)
      .End(renew_arg::kEnd);
}

void EncodeLook(absl::Span<const KeyName> names, size_t max_holders, const std::string* after,
                const KeyLayout& layout, RespWriter* out) {
  out->Arg(static_cast<int64_t>(names.size()));
  for (const KeyName& name : names) layout.PutLockKey(name, out);
  using namespace look_arg;
  auto args = InPlace(out, kMaxHolders)
                  .Put(kMaxHolders, static_cast<int64_t>(max_holders))
                  .Put(kState, layout.state_key());
  if (after == nullptr) return args.End(kEndOfList);
  args.Put(kAfter, *after)
      .Put(kLine, layout.LineKey(names[0]))
      .Put(kAlive, layout.AliveKey())
      .End(kEnd);
}

}  // namespace holdfast::redis
