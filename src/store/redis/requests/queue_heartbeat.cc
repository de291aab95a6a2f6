// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/requests/queue_heartbeat.h"

#include <memory>
#include <utility>
#include <vector>

#include "src/base/limits.h"

namespace holdfast::redis {
namespace {

// A waiter tries again every kWakeRetry. Heartbeats stop this long after the last attempt.
constexpr absl::Duration kHeartbeatsFor = absl::Seconds(15);

}  // namespace

void QueueHeartbeat::NoteWaiter(int slot) {
  needed_until_[slot] = clock_.Now() + kHeartbeatsFor;
  if (!timer_.active()) timer_.Start(limits::kDaemonBeat);
}

void QueueHeartbeat::Beat(int slot) {
  auto command = std::make_unique<Command>(Script::kBeat);
  command->slot = slot;
  batcher_.Send(std::move(command));
}

void QueueHeartbeat::OnTimer() {
  absl::erase_if(needed_until_, [&](const auto& entry) { return entry.second <= clock_.Now(); });
  if (needed_until_.empty()) return;
  timer_.StartAligned(limits::kDaemonBeat);
  if (!up_) return;
  // Sending can hand a slot over to another node, which calls Forget().
  std::vector<int> slots;
  slots.reserve(needed_until_.size());
  for (const auto& [slot, until] : needed_until_) slots.push_back(slot);
  for (const int slot : slots) Beat(slot);
  flush_();
}

}  // namespace holdfast::redis
