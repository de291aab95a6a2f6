// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/turns.h"

#include <algorithm>
#include <vector>

namespace holdfast::redlock {
namespace {

// The pause doubles after the quick retries, because the rival may be a holder after all.
constexpr absl::Duration kRetryAfterSplit = absl::Milliseconds(25);
constexpr int kQuickRetries = 6;

void RetryWithin(absl::Duration pause, Busy* busy) {
  if (busy->free_in <= pause) return;
  busy->free_in = std::max(pause, absl::ZeroDuration());
  busy->handed_to.clear();  // the engine would take `free_in` for the end of the reservation
}

// Only a key's first waiter sends an Acquire, and readers that go with it.
bool IsOfFirstWaiter(const AcquireOp& op) {
  return op.is<operation::Acquire>() && Enqueues(op.attempt()->queue);
}

}  // namespace

void Turns::Prepare(AcquireOp* op) {
  operation::Attempt* const attempt = op->attempt();
  if (attempt == nullptr) return;
  const auto it = IsOfFirstWaiter(*op) ? waits_.find(op->hold.name) : waits_.end();
  attempt->place.number = 0;
  attempt->waited = absl::ZeroDuration();
  attempt->queue = std::min(attempt->queue, QueueAction::kWait);
  if (it == waits_.end()) return;
  const absl::Duration waited = clock_.Now() - it->second.since;
  if (waited < kWaitBeforeQueueing) return;
  it->second.queued = true;
  const bool yields = it->second.splits > 1 && random_() % 2 == 0;
  attempt->queue = yields ? QueueAction::kDequeue : QueueAction::kEnqueue;
  attempt->waited = waited;
}

void Turns::OnBusy(const AcquireOp& op, const Votes& votes, Busy* busy) {
  if (!IsOfFirstWaiter(op)) return;
  const BootTime now = clock_.Now();
  Wait& wait = waits_.try_emplace(op.hold.name, Wait{now - op.attempt()->waited, {}}).first->second;
  wait.place = op.attempt()->place;
  wait.splits = wait.queued && votes.count<Granted>() > 0 ? wait.splits + 1 : 0;
  if (!wait.queued) {
    // Local handoffs at another daemon wake nobody.
    RetryWithin(wait.since + kWaitBeforeQueueing - now, busy);
  } else if (wait.splits > 0 && votes.count<Busy>() <= votes.servers - votes.quorum()) {
    // Without the missing votes, a rival looks like a holder, and its undo may wake nobody.
    RetryWithin(kRetryAfterSplit * (1 << std::clamp(wait.splits - kQuickRetries, 0, 8)), busy);
  }
}

void Turns::OnGranted(const AcquireOp& op) {
  const operation::Attempt* const attempt = op.attempt();
  if (attempt == nullptr) return;
  if (IsOfFirstWaiter(op)) return Leave(op.hold.name);
  if (attempt->queue == QueueAction::kDequeue) OnPassOn({op.hold.name, attempt->place});
}

void Turns::OnPassOn(const PassOnOp& op) {
  if (op.kind == PassOnOp::Kind::kUnclaimed) {
    // It is not retried: by then it could concern a reservation that is still to be claimed.
    for (const std::unique_ptr<Member>& member : members_) member->Ask(op, [](const Result&) {});
    return;
  }
  const auto it = waits_.find(op.name);
  if (it == waits_.end()) return;
  const bool first_leaves = op.kind == PassOnOp::Kind::kLeave && op.place == it->second.place;
  if (first_leaves || op.kind == PassOnOp::Kind::kLeaveAll) Leave(op.name);
}

void Turns::LeaveAll() {
  std::vector<KeyName> names;
  names.reserve(waits_.size());
  for (const auto& [name, wait] : waits_) names.push_back(name);
  std::sort(names.begin(), names.end());  // a simulation must not depend on the hash order
  for (const KeyName& name : names) Leave(name);
}

// An entry that stayed would have the key reserved in vain after each release.
void Turns::Leave(const KeyName& name) {
  const auto wait = waits_.extract(name);
  if (wait.empty() || !wait.mapped().queued) return;
  const PassOnOp leave{name, {wait.mapped().place.daemon, 0}, PassOnOp::Kind::kLeave};
  for (const std::unique_ptr<Member>& member : members_) member->SendWithRetry(leave);
}

}  // namespace holdfast::redlock
