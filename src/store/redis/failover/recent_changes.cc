// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/recent_changes.h"

#include <algorithm>

namespace holdfast::redis {
namespace {

constexpr absl::Duration kRecent = absl::Seconds(20);
constexpr size_t kMostEnds = 20'000;
constexpr size_t kMostUndos = 1'000;
constexpr size_t kMostLeases = 20'000;

}  // namespace

void RecentChanges::Note(const StoreRequest& request, const decltype(StoreReply::result)& result,
                         BootTime sent) {
  if (const auto* released = std::get_if<Released>(&result)) {
    const auto* op = std::get_if<ReleaseOp>(&request.op);
    if (op == nullptr || released->hold_count > 0) return;
    leases_.erase(op->hold.hold_id);
    if (!restoring_ || op->kind == ReleaseKind::kAll || op->hold.session.empty()) {
      // After the longest lease, a hold has expired on every replica too.
      while (!ends_.empty() && (ends_.size() >= (replicated_ ? kMostEnds : kMostEnds / 20) ||
                                ends_.front().second + max_lease_ < sent)) {
        ends_.pop_front();
      }
      ends_.emplace_back(op->hold, sent);
    }
    if (op->kind == ReleaseKind::kUndo && !op->hold.session.empty()) {
      if (undos_.size() >= kMostUndos) undos_.clear();
      undos_[op->op_id] = {op->hold, sent};
    }
  } else if (const auto* granted = std::get_if<Granted>(&result)) {
    const auto& op = std::get<AcquireOp>(request.op);
    undos_.erase(op.op_id);  // the undo would now end a hold that a client relies on
    if (!op.hold.session.empty()) return;
    Lease lease{op, sent + granted->lease_remaining, sent};
    lease.acquire.hold.hold_id = granted->hold_id;
    lease.acquire.mode = granted->mode;
    lease.granted = sent - std::min(granted->held_for, sent - BootTime());
    lease.acquire.operation = operation::Reclaim{granted->token, granted->hold_count};
    NoteLease(std::move(lease));
  } else if (const auto* renewed = std::get_if<Renewed>(&result)) {
    const auto& op = std::get<RenewOp>(request.op);
    if (!op.hold.session.empty()) return;
    Lease lease{{}, sent + renewed->lease_remaining, sent};
    lease.acquire.hold = op.hold;
    lease.acquire.mode = op.mode;
    NoteLease(std::move(lease));
  }
}

void RecentChanges::NoteLease(Lease lease) {
  const BootTime changed = lease.changed;
  const std::string hold_id = lease.acquire.hold.hold_id;
  const auto [it, is_new] = leases_.try_emplace(hold_id, std::move(lease));
  if (!is_new) {
    if (lease.acquire.is<operation::Reclaim>()) {
      it->second.acquire = std::move(lease.acquire);
      it->second.granted = lease.granted;
    }
    it->second.end = std::max(it->second.end, lease.end);
    it->second.changed = changed;
  }
  if (leases_.size() >= prune_at_) Prune(changed);
}

void RecentChanges::Prune(BootTime newest) {
  absl::erase_if(leases_, [&](const auto& item) {
    const Lease& lease = item.second;
    if (lease.end < newest) return true;
    // Replicas are only a moment behind, so the oldest changes go first.
    const size_t room = lease.changed + kRecent < newest ? kMostLeases / 2 : kMostLeases;
    if (leases_.size() <= room) return false;
    dropped_ = std::max(dropped_, lease.changed);
    dropped_until_ = std::max(dropped_until_, lease.end);
    return true;
  });
  prune_at_ = std::max<size_t>(1024, 2 * leases_.size());
}

RecentChanges::ToRepeat RecentChanges::Take(BootTime since, BootTime now) {
  ToRepeat out;
  for (auto& [hold, at] : ends_) {
    if (at >= since)
      out.changes.push_back({ReleaseOp{std::move(hold), ReleaseKind::kAll, ""}, BootTime()});
  }
  for (auto& [op_id, undo] : std::exchange(undos_, {})) {
    auto& [hold, at] = undo;
    if (at < since) continue;
    out.changes.push_back({ReleaseOp{std::move(hold), ReleaseKind::kUndo, op_id}, BootTime()});
  }
  if (dropped_ >= since) out.others_until = dropped_until_;
  // The table's order differs between runs, and the failover search has to replay.
  for (auto& [id, lease] : std::map<std::string, Lease>(leases_.begin(), leases_.end())) {
    if (lease.changed < since || lease.end <= now) continue;
    RenewOp renewal{lease.acquire.hold, lease.end - now, lease.acquire.mode};
    if (lease.acquire.is<operation::Reclaim>()) {
      lease.acquire.lease = renewal.lease;
      lease.acquire.held_for = now - lease.granted;
      out.changes.push_back({std::move(lease.acquire), lease.end});
    }
    out.changes.push_back({std::move(renewal), lease.end});
  }
  ends_.clear();
  return out;
}

BootTime RecentChanges::LastEnd() const {
  BootTime last = dropped_until_;
  for (const auto& [id, lease] : leases_) last = std::max(last, lease.end);
  return last;
}

}  // namespace holdfast::redis
