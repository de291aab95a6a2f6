// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/protocol/codec.h"

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/store/redis/protocol/in_order.h"
#include "src/store/redis/protocol/request_words.h"

namespace holdfast::redis {
namespace {

// Packs what the fast path compares. `before` is the previous renewal of the call.
void EncodeKnown(const Renewal& renewal, int64_t from, const Renewal* before, StringPacker* out) {
  using namespace renew_value;
  const RenewOp& op = *renewal.op;
  renewal.known.Spell(op.hold, [out](const auto&... parts) {
    InOrder(out, kKnown).Put(kKnown, parts...).End(kTill);
  });
  if (before != nullptr && before->op->lease == op.lease) {
    out->Nothing(1);
  } else {
    InOrder(out, kTill).Put(kTill, absl::StrCat(DeadlineOf(op, from))).End(kFields);
  }
  if (before != nullptr && before->known.fields == renewal.known.fields) {
    out->Nothing(1);
  } else {
    InOrder(out, kFields).Put(kFields, int64_t{renewal.known.fields}).End(kCount);
  }
}

// Packs what the general path needs in addition.
void EncodeRest(const Renewal& renewal, StringPacker* out) {
  using namespace renew_rest;
  const RenewOp& op = *renewal.op;
  InOrder(out, kOwner).Put(kOwner, op.hold.owner).End(kLease);
  if (renewal.known.granted != 0) return out->Nothing(kCount - kLease);
  InOrder(out, kLease).Put(kLease, Millis(op.lease)).Put(kWho, WhoOf(op.hold)).End(kAgreedCount);
  if (!op.agreed.has_value()) return out->Nothing(kCount - kAgreedCount);
  InOrder(out, kAgreedCount)
      .Put(kAgreedCount, int64_t{op.agreed->count})
      .Put(kAgreedToken, op.agreed->token)
      .End(kCount);
}

}  // namespace

int64_t Millis(absl::Duration d) {
  const int64_t whole = absl::ToInt64Milliseconds(d);
  return whole < INT64_MAX && absl::Milliseconds(whole) < d ? whole + 1 : whole;
}

std::string WhoOf(const HoldRef& hold) { return absl::StrCat(hold.epoch, "\x1f", hold.session); }

std::string CalmOf(absl::string_view marker, const KeyLayout& layout) {
  constexpr size_t kOfServer = 8;
  const size_t end = marker.find('/');
  if (end == absl::string_view::npos || layout.in_cluster()) return std::string(marker);
  return absl::StrCat(marker.substr(0, std::min(end, kOfServer)), marker.substr(end));
}

void EncodeBeat(const std::string& marker, const std::string& instance, const KeyLayout& layout,
                RespWriter* out) {
  out->Arg(int64_t{1});
  out->Arg(layout.state_key());
  InOrder(out, call_arg::kMarker)
      .Put(call_arg::kMarker, marker)
      .Put(beat_arg::kInstance, instance)
      .End(beat_arg::kEnd);
}

void EncodeRegistry(const std::string& marker, const RegistryCall& call, int64_t cautious_ms,
                    const KeyLayout& layout, RespWriter* out) {
  static_assert(registry_key::kDaemons == 2 && registry_key::kReplicas == 3);
  out->Arg(int64_t{registry_key::kEnd - 1});
  out->Arg(layout.state_key());
  out->Arg(layout.DaemonsKey());
  out->Arg(layout.ReplicasKey());
  InOrder(out, call_arg::kMarker)
      .Put(call_arg::kMarker, marker)
      .Put(registry_arg::kInstance, call.instance)
      .Put(registry_arg::kReclaimed, call.reclaimed ? kYes : "")
      .Put(registry_arg::kLeaves, call.leaves.has_value() ? absl::StrCat(Millis(*call.leaves)) : "")
      .Put(registry_arg::kReset, absl::StrCat(call.reset))
      .Put(registry_arg::kWantsReset, absl::StrCat(call.wants_reset))
      .Put(registry_arg::kCautious, cautious_ms)
      .Put(registry_arg::kKeeps, call.roster.keeps ? kYes : "")
      .Put(registry_arg::kHasKept, call.roster.has_kept ? kYes : "")
      .Put(registry_arg::kReads, call.roster.reads ? kYes : "")
      .Put(registry_arg::kConfirms, call.roster.confirms)
      .Put(registry_arg::kReport, call.roster.report)
      .Put(registry_arg::kEndsWith, absl::StrCat(call.roster.ends_with))
      .Put(registry_arg::kAwaited, call.roster.awaited)
      .Put(registry_arg::kMinimumHold, Millis(call.minimum_hold))
      .Put(registry_arg::kToken, call.token)
      .End(registry_arg::kEnd);
}

void EncodeForce(const ForceOp& op, const std::string& after, const std::string& marker,
                 int64_t cautious_ms, const KeyLayout& layout, RespWriter* out) {
  out->Arg(int64_t{2});
  out->Arg(layout.state_key());
  layout.PutLockKey(op.name, out);
  const bool bounded = op.within != absl::InfiniteDuration();
  InOrder(out, call_arg::kMarker)
      .Put(call_arg::kMarker, marker)
      .Put(force_arg::kHoldId, op.hold_id)
      .Put(force_arg::kImmediate, op.immediate ? kYes : "")
      .Put(force_arg::kWithin, bounded ? absl::StrCat(Millis(op.within)) : "")
      .Put(force_arg::kAfter, after)
      .Put(force_arg::kRevocation, absl::StrCat(kRevocationOp, static_cast<int>(op.reason)))
      .Put(force_arg::kEpoch, op.epoch.has_value() ? absl::StrCat(*op.epoch) : "")
      .Put(force_arg::kCautious, cautious_ms)
      .End(force_arg::kEnd);
}

void EncodeWatch(const std::string& marker, const KeyLayout& layout, RespWriter* out) {
  out->Arg(int64_t{1});
  out->Arg(layout.state_key());
  InOrder(out, call_arg::kMarker)
      .Put(call_arg::kMarker, marker)
      .Put(watch_arg::kSpan, Millis(limits::kWatchSpan))
      .End(watch_arg::kEnd);
}

int64_t DeadlineOf(const RenewOp& op, int64_t from) { return from + Millis(op.lease); }

void EncodeRenew(absl::Span<const Renewal> renewals, int64_t from, const std::string& marker,
                 int64_t cautious_ms, const KeyLayout& layout, RenewalPackers* packers,
                 RespWriter* out) {
  out->Arg(static_cast<int64_t>(1 + renewals.size()));
  out->Arg(layout.state_key());
  packers->ops.Begin();
  packers->ops.Arg(CalmOf(marker, layout));
  packers->ops.Arg(from);
  packers->ops.Arg(cautious_ms);
  packers->rest.Begin();
  const Renewal* before = nullptr;
  for (const Renewal& renewal : renewals) {
    using namespace renew_value;
    layout.PutLockKey(renewal.op->hold.name, out);
    InOrder(&packers->ops, kHold).Put(kHold, field::kHold, renewal.op->hold.hold_id).End(kKnown);
    if (renewal.known.granted != 0) {
      EncodeKnown(renewal, from, before, &packers->ops);
      before = &renewal;
    } else {
      packers->ops.Nothing(kCount - kKnown);
    }
    EncodeRest(renewal, &packers->rest);
  }
  InOrder(out, call_arg::kMarker)
      .Put(call_arg::kMarker, marker)
      .Put(renew_arg::kKnown, packers->ops.Packed())
      .Put(renew_arg::kRest, packers->rest.Packed())
      .End(renew_arg::kEnd);
}

void EncodeLook(absl::Span<const KeyName> names, size_t max_holders, const std::string* after,
                int64_t cautious_ms, const KeyLayout& layout, RespWriter* out) {
  out->Arg(static_cast<int64_t>(names.size()));
  for (const KeyName& name : names) layout.PutLockKey(name, out);
  using namespace inspect_arg;
  auto args = InOrder(out, kMaxHolders)
                  .Put(kMaxHolders, static_cast<int64_t>(max_holders))
                  .Put(kState, layout.state_key())
                  .Put(kCautious, cautious_ms);
  if (after == nullptr) return args.End(kEndOfList);
  args.Put(kAfter, *after)
      .Put(kQueue, layout.LineKey(names[0]))
      .Put(kAlive, layout.AliveKey())
      .End(kEnd);
}

}  // namespace holdfast::redis
