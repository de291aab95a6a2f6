// SPDX-License-Identifier: Apache-2.0
//
// Tracks the wall clock of the ZooKeeper leader, which stamps every write, to estimate the age of a
// record that this daemon did not see being written. With the age, the daemon need not wait for the
// whole of a stored lease. A step of that clock, or a new leader with another time, invalidates the
// stamps of all earlier writes.
//
// Not thread-safe.
#pragma once

#include <cstdint>

#include "src/base/clock.h"

namespace holdfast::zookeeper {

class LeaderClock {
 public:
  // A write of this daemon got this revision and stamp between `sent` and `received`.
  void NoteWrite(int64_t revision, int64_t stamp_ms, BootTime sent, BootTime received);
  // The age of a write at `now`; 0: unknown.
  absl::Duration AgeOf(int64_t revision, int64_t stamp_ms, BootTime now) const;
  // Whether drift has made the estimate so uncertain that a write is worth its cost.
  bool NeedsSample(BootTime now) const;

 private:
  int64_t stamp_ms_ = 0;  // of the latest sample; 0: there is none
  BootTime sent_;
  BootTime received_;
  int64_t trusted_from_ = 0;  // the first revision whose stamp is valid
};

}  // namespace holdfast::zookeeper
