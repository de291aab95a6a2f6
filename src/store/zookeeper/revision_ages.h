// SPDX-License-Identifier: Apache-2.0
//
// Bounds the age of a write by its revision (zxid) alone: if this daemon saw revision 7 at noon,
// revision 5 was written before noon. No clocks of different machines are compared. The age shows
// how much of a stored lease has passed, and when a dead daemon's record may be deleted.
//
// Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/time/time.h"
#include "src/base/clock.h"

namespace holdfast::zookeeper {

class RevisionAges {
 public:
  // `revision` has been written by `now`.
  void Note(int64_t revision, BootTime now);
  // A lower bound of the revision's age at `now`; 0: unknown.
  absl::Duration AgeOf(int64_t revision, BootTime now) const;
  // The greatest that was noted; 0: none.
  int64_t latest() const { return latest_; }

 private:
  struct Seen {
    int64_t revision;
    BootTime at;
  };
  std::vector<Seen> seen_;  // sorted; older samples are further apart
  int64_t latest_ = 0;
};

}  // namespace holdfast::zookeeper
