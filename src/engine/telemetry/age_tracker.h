// SPDX-License-Identifier: Apache-2.0
//
// Tracks the age of the oldest hold or waiter, for the metrics. It counts records by the time at
// which they began, in slots of about 0.3 s, so that the oldest is known without a scan.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "src/base/clock.h"

namespace holdfast::engine {

class AgeTracker {
 public:
  void Add(BootTime began) {
    ++size_;
    if (SlotOf(began) != newest_slot_) return AddToOtherSlot(SlotOf(began));
    ++in_newest_;
  }
  // `began` was added before.
  void Remove(BootTime began) {
    --size_;
    if (SlotOf(began) != newest_slot_) return RemoveFromOlderSlot(SlotOf(began));
    --in_newest_;
  }

  size_t size() const { return size_; }
  // The age of the oldest record, overstated by at most 0.3 s. Zero if there is none.
  absl::Duration OldestAge(BootTime now) const;

 private:
  static constexpr int kSlotBits = 28;
  static int64_t SlotOf(BootTime time) { return time.nanos() >> kSlotBits; }

  void AddToOtherSlot(int64_t slot);
  void RemoveFromOlderSlot(int64_t slot);

  size_t size_ = 0;
  // Most records end in the slot in which they began, and never reach the map.
  int64_t newest_slot_ = 0;
  size_t in_newest_ = 0;
  std::map<int64_t, size_t> older_;  // no count is zero
};

}  // namespace holdfast::engine
