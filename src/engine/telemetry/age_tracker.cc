// SPDX-License-Identifier: Apache-2.0
#include "src/engine/telemetry/age_tracker.h"

namespace holdfast::engine {

void AgeTracker::AddToOtherSlot(int64_t slot) {
  if (slot < newest_slot_) {
    ++older_[slot];
    return;
  }
  if (in_newest_ > 0) older_.emplace_hint(older_.end(), newest_slot_, in_newest_);
  newest_slot_ = slot;
  in_newest_ = 1;
}

void AgeTracker::RemoveFromOlderSlot(int64_t slot) {
  const auto found = older_.find(slot);
  if (--found->second == 0) older_.erase(found);
}

absl::Duration AgeTracker::OldestAge(BootTime now) const {
  if (size_ == 0) return absl::ZeroDuration();
  const int64_t slot = older_.empty() ? newest_slot_ : older_.begin()->first;
  return now - BootTime::FromNanos(slot << kSlotBits);
}

}  // namespace holdfast::engine
