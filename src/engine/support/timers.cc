// SPDX-License-Identifier: Apache-2.0
#include "src/engine/support/timers.h"

#include <iterator>

namespace holdfast::engine {

void Timers::Reorder(LocalId session, Lane& lane, BootTime before) {
  if (lane.is_due) return;  // TakeDue looks at it anyway
  const BootTime first = lane.entries.empty() ? BootTime::Infinite() : lane.entries.begin()->first;
  if (first == before) return;
  if (!before.is_infinite()) later_.erase({before, session});
  if (!first.is_infinite()) {
    later_.insert({first, session});
  } else {
    lanes_.erase(session);
  }
}

void Timers::Arm(const Timer& timer, BootTime at, BootTime* armed) {
  if (at >= *armed) return;
  Lane& lane = lanes_[timer.session];
  const BootTime before = lane.entries.empty() ? BootTime::Infinite() : lane.entries.begin()->first;
  if (!armed->is_infinite()) lane.entries.erase(EntryOf(timer, *armed));
  // A new entry usually belongs at the end, or just before the session's own timer.
  auto next = lane.entries.end();
  if (!lane.entries.empty() && std::prev(next)->first > at) --next;
  lane.entries.insert(next, EntryOf(timer, at));
  *armed = at;
  Reorder(timer.session, lane, before);
}

void Timers::Disarm(const Timer& timer, BootTime armed) {
  if (armed.is_infinite()) return;
  const auto it = lanes_.find(timer.session);
  if (it == lanes_.end() || it->second.entries.empty()) return;
  const BootTime before = it->second.entries.begin()->first;
  it->second.entries.erase(EntryOf(timer, armed));
  Reorder(timer.session, it->second, before);
}

std::optional<Timer> Timers::TakeDue(BootTime now) {
  while (!later_.empty() && later_.begin()->first <= now) {
    const LocalId session = later_.begin()->second;
    later_.erase(later_.begin());
    lanes_.at(session).is_due = true;
    rotation_.push_back(session);
  }
  while (!rotation_.empty()) {
    const LocalId session = rotation_.front();
    rotation_.pop_front();
    Lane& lane = lanes_.at(session);
    if (lane.entries.empty() || lane.entries.begin()->first > now) {
      lane.is_due = false;
      if (lane.entries.empty()) {
        lanes_.erase(session);
      } else {
        later_.insert({lane.entries.begin()->first, session});
      }
      continue;
    }
    const uint64_t due = lane.entries.begin()->second;
    lane.entries.erase(lane.entries.begin());
    rotation_.push_back(session);
    return Timer{static_cast<TimerKind>(due % kKinds), due / kKinds, session};
  }
  return std::nullopt;
}

BootTime Timers::Next() const {
  if (!rotation_.empty()) return BootTime();
  return later_.empty() ? BootTime::Infinite() : later_.begin()->first;
}

}  // namespace holdfast::engine
