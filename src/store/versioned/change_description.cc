// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/change_description.h"

#include <algorithm>
#include <variant>
#include <vector>

#include "absl/container/btree_map.h"
#include "src/store/table/record_rules.h"
#include "src/store/versioned/request_queue.h"
#include "src/store/versioned/wakeups.h"

namespace holdfast::versioned {
namespace {

// Whether the request comes from a daemon whose client relies on the hold.
bool Confirms(const QueuedRequest& queued, const SharedText& hold_id) {
  const auto* renew = std::get_if<RenewOp>(&queued.request.op);
  const auto* acquire = std::get_if<AcquireOp>(&queued.request.op);
  return renew != nullptr
             ? renew->hold.hold_id == hold_id
             : acquire != nullptr && acquire->passes_grace() && acquire->hold.hold_id == hold_id;
}

// A renewal leaves itself time for a conflict, after which it has none. Any other write to a key
// that this daemon goes on holding can have a renewal behind it.
BootTime RenewalDue(const KeyEntry& entry, BootTime now) {
  BootTime due = BootTime::Infinite();
  for (const QueuedRequest& queued : entry.running) {
    const auto* renew = std::get_if<RenewOp>(&queued.request.op);
    if (renew != nullptr)
      due = std::min(due, entry.contention.conflicts() > 0 ? now : now + renew->lease / 6);
  }
  const auto is_kept = [&](const SharedText& id) {
    return entry.result.state.FindHold(id) != nullptr;
  };
  return due.is_infinite() && std::ranges::any_of(entry.granted, is_kept) ? now : due;
}

// Sorted by token.
std::vector<Owner> OwnersOf(const KeyState& state, BootTime now,
                            absl::Span<const QueuedRequest> confirming = {}) {
  if (!state.record.has_value()) return {};
  const bool permits = RulesOf(state.record->mode).limited;
  absl::btree_map<int64_t, Owner> by_token;
  for (const table::HoldRecord& hold : state.record->holds) {
    const int64_t token = permits ? hold.number : state.record->token;
    Owner& owner = by_token[token];
    owner.token = token;
    owner.lease = std::max(owner.lease, hold.deadline - now);
    owner.confirmed |= std::ranges::any_of(
        confirming, [&](const QueuedRequest& queued) { return Confirms(queued, hold.hold_id); });
  }
  std::vector<Owner> owners;
  for (const auto& [token, owner] : by_token) owners.push_back(owner);
  return owners;
}

// The daemons that need not learn of the running batch at once. A waiting daemon may be a holder
// too, and all count a lease from when they see its renewal.
std::vector<SharedText> UnconcernedDaemons(const KeyEntry& entry) {
  const auto concerns_all = [&](const QueuedRequest& queued) {
    const auto& op = queued.request.op;
    if (const auto* release = std::get_if<ReleaseOp>(&op)) {
      return std::ranges::count(entry.granted, release->hold.hold_id) == 0;
    }
    if (const auto* acquire = std::get_if<AcquireOp>(&op)) return acquire->attempt() == nullptr;
    return IsRenewal(queued) || std::holds_alternative<ForceOp>(op);
  };
  if (entry.result.state.line.empty() || std::ranges::any_of(entry.running, concerns_all))
    return {};
  return LaterDaemons(entry.result.state);
}

}  // namespace

void DescribeChange(const KeyEntry& entry, BootTime now, bool in_grace, Change& change) {
  change.due = RenewalDue(entry, now);
  change.owners = in_grace ? OwnersOf(entry.result.state, now, entry.running)
                           : OwnersOf(entry.result.state, now);
  // A reclaimed hold is a new owner with an old token.
  change.new_owner =
      entry.result.new_tokens || !std::ranges::includes(OwnersOf(entry.state, now), change.owners,
                                                        {}, &Owner::token, &Owner::token);
  change.unconcerned = UnconcernedDaemons(entry);
}

}  // namespace holdfast::versioned
