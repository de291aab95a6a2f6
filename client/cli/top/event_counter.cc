// SPDX-License-Identifier: Apache-2.0
#include "client/cli/top/event_counter.h"

#include <algorithm>
#include <utility>

namespace holdfast::cli {
namespace {

// Further keys count in the total only. A busy key is almost always among the first.
constexpr size_t kMaxCountedKeys = 10'000;

}  // namespace

void EventCounter::OnWatchBegan(BootTime now) {
  const std::lock_guard lock(mutex_);
  watching_ = true;
  since_ = now;
}

void EventCounter::OnWatchEnded() {
  const std::lock_guard lock(mutex_);
  watching_ = false;
  grants_ = 0;
  grants_by_key_.clear();
}

void EventCounter::Count(const v1::WatchEvent& event) {
  const std::lock_guard lock(mutex_);
  if (event.kind() == v1::WATCH_EVENT_KIND_GAP) missed_ = true;
  if (event.kind() == v1::WATCH_EVENT_KIND_LOST) {
    ++losses_;
    last_loss_ = event;
  }
  if (event.kind() != v1::WATCH_EVENT_KIND_GRANTED) return;
  ++grants_;
  if (grants_by_key_.size() < kMaxCountedKeys || grants_by_key_.contains(event.key())) {
    ++grants_by_key_[event.key()];
  }
}

void EventCounter::Fill(BootTime now, Sample* sample) {
  const std::lock_guard lock(mutex_);
  const double seconds = std::max(absl::ToDoubleSeconds(now - std::exchange(since_, now)), 0.1);
  sample->has_rates = watching_;
  sample->missed_events = std::exchange(missed_, false);
  sample->grants_per_second = static_cast<double>(std::exchange(grants_, 0)) / seconds;
  sample->losses = losses_;
  sample->last_loss = last_loss_;
  for (LockRow& row : sample->locks) {
    const auto counted = grants_by_key_.extract(row.state.key());
    if (counted) row.grants_per_second = static_cast<double>(counted.mapped()) / seconds;
  }
  for (const auto& [key, grants] : std::exchange(grants_by_key_, {})) {
    LockRow& row = sample->locks.emplace_back();
    row.state.set_key(key);
    row.state.set_free(true);
    row.grants_per_second = static_cast<double>(grants) / seconds;
  }
}

}  // namespace holdfast::cli
