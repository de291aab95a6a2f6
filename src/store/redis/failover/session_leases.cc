// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/session_leases.h"

#include <algorithm>

#include "src/store/redis/protocol/timing.h"

namespace holdfast::redis {

void SessionLeases::Note(const StoreRequest& request, const decltype(StoreReply::result)& result,
                         BootTime sent) {
  if (const auto* release = std::get_if<ReleaseOp>(&request.op)) {
    const auto found = leases_.find(release->hold.hold_id);
    if (found == leases_.end()) return;
    Lease& lease = found->second;
    // A stale record says nothing about the count, and a missing one nothing about the client.
    const bool is_last =
        release->kind == ReleaseKind::kAll ? !release->timed_out : lease.count <= 1;
    const auto* const released = std::get_if<Released>(&result);
    if (released != nullptr && (released->hold_count > 0 || !lease.needs_extension)) {
      lease.count = released->hold_count;
    } else if (is_last && !std::holds_alternative<StoreFailure>(result)) {
      lease.count = 0;
    }
    if (lease.count > 0) return;
    unextended_ -= lease.needs_extension ? 1 : 0;
    leases_.erase(found);
  } else if (const auto* granted = std::get_if<Granted>(&result)) {
    const auto& op = std::get<AcquireOp>(request.op);
    if (op.hold.session.empty()) return;
    if (leases_.size() >= prune_at_) Prune();
    const auto [found, is_new] = leases_.try_emplace(granted->hold_id);
    found->second.count = granted->hold_count;
    if (is_new) found->second.is_recent = !granted->replayed && granted->hold_count == 1;
    NoteRenewed(*found, op.hold, op.lease, {granted->lease_remaining, granted->max_hold_remaining},
                sent);
  } else if (const auto* renewed = std::get_if<Renewed>(&result)) {
    const auto& op = std::get<RenewOp>(request.op);
    if (op.hold.session.empty()) return;
    NoteRenewed(*leases_.try_emplace(op.hold.hold_id).first, op.hold, op.lease, *renewed, sent);
  }
}

void SessionLeases::NoteRenewed(std::pair<const SharedText, Lease>& entry, const HoldRef& hold,
                                absl::Duration asked, const Renewed& renewed, BootTime sent) {
  auto& [hold_id, lease] = entry;
  if (lease.expired_by == BootTime()) lease.name = hold.name;
  const BootTime end = sent + renewed.lease_remaining;
  // The response to one more renewal may get lost.
  lease.expired_by = std::max(lease.expired_by, end + asked + kClockSkew);
  if (!lease.needs_extension || sent < lost_at_) return;
  if (end >= extend_until_ || renewed.lease_remaining >= renewed.max_hold_remaining) {
    lease.needs_extension = false;
    --unextended_;
  } else {
    extensions_.push_back({hold, extend_until_ - sent});
    extensions_.back().hold.hold_id = hold_id;
  }
}

void SessionLeases::Prune() {
  constexpr size_t kFewLeases = 1024;
  absl::erase_if(leases_, [&](const auto& entry) {
    if (entry.second.expired_by >= all_members_at_) return false;
    unextended_ -= entry.second.needs_extension ? 1 : 0;
    return true;
  });
  prune_at_ = std::max(kFewLeases, 2 * leases_.size());
}

void SessionLeases::BeginExtending(BootTime now, BootTime until) {
  Prune();
  lost_at_ = now;
  extend_until_ = until;
  ProtectUntil(until);
  extensions_.clear();
  unextended_ = leases_.size();
  for (auto& [hold_id, lease] : leases_) {
    lease.is_recent = false;
    lease.needs_extension = true;
  }
}

std::optional<KeyName> SessionLeases::AnyUnextended() const {
  std::optional<KeyName> first;
  for (const auto& [hold_id, lease] : leases_) {
    if (lease.needs_extension && (!first.has_value() || lease.name < *first)) first = lease.name;
  }
  return first;
}

absl::Duration SessionLeases::ProtectedFor(const ReleaseOp& release, BootTime now) const {
  if (!release.timed_out || now >= protected_until_) return absl::ZeroDuration();
  const auto found = leases_.find(release.hold.hold_id);
  const bool is_recent = found != leases_.end() && found->second.is_recent;
  return is_recent ? absl::ZeroDuration() : protected_until_ - now;
}

BootTime SessionLeases::LastEnd() const {
  BootTime last;
  for (const auto& [hold_id, lease] : leases_) last = std::max(last, lease.expired_by);
  return last;
}

}  // namespace holdfast::redis
