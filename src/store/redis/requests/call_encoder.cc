// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/requests/call_encoder.h"

#include <cstdlib>
#include <vector>

#include "src/base/limits.h"

namespace holdfast::redis {
namespace {

// How much one call reads: keys of a listing, or holders of one key.
constexpr size_t kNamesPerCall = 128;
constexpr size_t kHoldersPerCall = 32;

}  // namespace

void CallEncoder::Encode(const Command& command, const std::string& marker, const KeyLayout& layout,
                         absl::string_view head, absl::string_view script, RespWriter* out) {
  const auto begin = [&](size_t args) {
    out->Begin(2 + args);
    out->Arg(head);
    out->Arg(script);
  };
  switch (command.script) {
    case Script::kApply:
    case Script::kGeneral:
    case Script::kReleaseWhenFull:
    case Script::kAcquireOne:
    case Script::kReleaseOne:
    case Script::kHandoff:
      begin(ApplyArgs(command.requests.size()));
      return EncodeApply(command.requests, marker, daemon_, Cautious(), layout, &packer_, out);
    case Script::kBeat:
      begin(kBeatArgs);
      return EncodeBeat(marker, daemon_, layout, out);
    case Script::kForce:
      begin(kForceArgs);
      return EncodeForce(std::get<ForceOp>(command.requests[0].op), command.after, marker,
                         Cautious(), layout, out);
    case Script::kWatch:
      begin(kWatchArgs);
      return EncodeWatch(marker, layout, out);
    case Script::kRenew:
      begin(RenewArgs(command.requests.size()));
      return EncodeRenewals(command, marker, layout, out);
    case Script::kInspect: {
      const absl::Span<const KeyName> names = absl::MakeConstSpan(command.names);
      const size_t n = layout.InOneSlot(names.first(std::min(names.size(), kNamesPerCall)));
      const bool list = std::holds_alternative<ListOp>(command.requests[0].op);
      begin(LookArgs(n, !list));
      return EncodeLook(names.first(n), list ? limits::kMaxHoldersInAnswer : kHoldersPerCall,
                        list ? nullptr : &command.after, Cautious(), layout, out);
    }
    case Script::kPublish:
    case Script::kRegistry:
      std::abort();  // EventPublisher and RecoveryDriver encode them
  }
}

KnownRecord CallEncoder::RecordOf(const RenewOp& op) const {
  return op.hold.session.empty() ? records_.Find(op.hold.hold_id) : KnownRecord::From(op.note);
}

void CallEncoder::EncodeRenewals(const Command& command, const std::string& marker,
                                 const KeyLayout& layout, RespWriter* out) {
  const int64_t from = scripts_.knows_greater() ? server_clock_.Now().value_or(0) : 0;
  std::vector<Renewal> renewals;
  renewals.reserve(command.requests.size());
  for (const StoreRequest& request : command.requests) {
    const auto& op = std::get<RenewOp>(request.op);
    const bool usable = from != 0 && op.lease >= kLeastKnownLease && !op.agreed.has_value();
    const KnownRecord known = usable ? RecordOf(op) : KnownRecord();
    renewals.push_back({&op, known.Allows(DeadlineOf(op, from)) ? known : KnownRecord()});
  }
  EncodeRenew(renewals, from, marker, Cautious(), layout, &renewal_packers_, out);
}

}  // namespace holdfast::redis
