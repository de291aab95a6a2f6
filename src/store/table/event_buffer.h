// SPDX-License-Identifier: Apache-2.0
//
// Collects the lock table's watch events until the store delivers them. It collects only between
// Open() and Close(), so events cost nothing while no client watches.
#pragma once

#include <utility>
#include <vector>

#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/store/table/lock_record.h"

namespace holdfast::table {

class EventBuffer {
 public:
  void Open() { open_ = true; }
  void Close() {
    open_ = false;
    news_.clear();
  }

  void Granted(const KeyName& name, const KeyRecord& record, const HoldRecord& hold, BootTime now);
  // `reason` applies to kLost.
  void Ended(KeyNews::Kind kind, const KeyName& name, const KeyRecord& record,
             const HoldRecord& hold, LossReason reason = LossReason::kLeaseExpired);
  // Adds an event that only the engine knows of (TellOp).
  void Tell(const KeyNews& news) {
    if (open_) news_.push_back(news);
  }

  // Returns the events since the last call, in order.
  std::vector<KeyNews> Take() { return std::exchange(news_, {}); }

 private:
  bool open_ = false;
  std::vector<KeyNews> news_;
};

}  // namespace holdfast::table
