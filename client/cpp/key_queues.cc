// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/key_queues.h"

#include <algorithm>

namespace holdfast::client {

bool KeyQueues::Enter(const std::string& key, BootTime deadline, const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  Queue& queue = queues_[key];
  const bool has_room = queue.waiters.empty() && queue.turns < kMaxPerKey && extra_ < max_extra_;
  if (queue.turns == 0 || has_room) {
    if (queue.turns++ > 0) ++extra_;
    return true;
  }
  Waiter waiter;
  const auto entry = queue.waiters.insert(queue.waiters.end(), &waiter);
  const MachineClock clock;
  while (!waiter.has_turn && !stop.stop_requested() && clock.Now() < deadline) {
    const absl::Duration step = std::min(deadline - clock.Now(), absl::Minutes(1));
    waiter.admitted.wait_for(lock, stop, absl::ToChronoNanoseconds(step),
                             [&] { return waiter.has_turn; });
  }
  if (!waiter.has_turn) queues_.at(key).waiters.erase(entry);
  return waiter.has_turn;
}

void KeyQueues::Leave(const std::string& key) {
  const std::lock_guard lock(mutex_);
  const auto it = queues_.find(key);
  Queue& queue = it->second;
  if (!queue.waiters.empty()) {
    Waiter& next = *queue.waiters.front();
    queue.waiters.pop_front();
    next.has_turn = true;
    next.admitted.notify_one();
  } else if (--queue.turns > 0) {
    --extra_;
  } else {
    queues_.erase(it);
  }
}

}  // namespace holdfast::client
