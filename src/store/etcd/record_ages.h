// SPDX-License-Identifier: Apache-2.0
//
// Finds out how old a key's record in etcd is. A record stores the lease that remained at its
// write, so without the age a daemon that reads it for the first time would wait for that whole
// lease again.
//
// etcd has no timestamps, but it has leases of its own, which are what "lease" means from here on.
// It reports the remaining time of a lease, in whole seconds of its monotonic clock. Each record is
// attached to a lease that is never refreshed, and carries the age that this lease had when the
// record was written (stored.h). A new etcd leader restarts all leases, which only makes records
// look younger.
//
// Threading: the loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "src/base/clock.h"
#include "src/store/etcd/calls.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::etcd {

class RecordAges {
 public:
  // Both must outlive it.
  RecordAges(Calls* calls, const Clock* clock) : calls_(calls), clock_(clock) {}

  // Sets the age of each snapshot, if it can be found, and calls `done`: at once, or after one
  // request for each lease not seen before. The snapshots must live until then.
  void Fill(const std::vector<versioned::Snapshot*>& snapshots, std::function<void()> done);

 private:
  struct Lease {
    std::optional<BootTime> granted_by;  // nullopt: a request is in flight
    std::vector<std::function<void(BootTime)>> waiting;
  };

  void FindGrantTime(int64_t lease, std::function<void(BootTime)> done);

  Calls* const calls_;
  const Clock* const clock_;
  std::map<int64_t, Lease> leases_;
};

}  // namespace holdfast::etcd
