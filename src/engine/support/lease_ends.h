// SPDX-License-Identifier: Apache-2.0
//
// Tracks when the leases of one session's holds end. Each pong tells the client how long its holds
// stay valid, and with this index a pong costs the same however many locks the session holds.
//
// Holds with similar leases form a lease class, and a pong reports the earliest end in each class,
// so that a short lease does not limit a long one. Holds are counted in buckets a small fraction of
// their lease wide. A reported end is never later than the true one, and earlier by at most that
// width. The exception is a class whose leases are all final (see Entry): it reports their latest
// end.
#pragma once

#include <cstdint>
#include <vector>

#include "src/base/clock.h"
#include "src/engine/api/events.h"

namespace holdfast::engine {

// Leases of one class differ by less than an eighth. Never 0.
uint8_t LeaseClassOf(int64_t lease_ns);

class LeaseEnds {
 public:
  struct Entry {
    uint8_t lease_class = 0;
    BootTime end;
    int64_t lease_ns = 0;
    // The lease reaches the max hold, which the client applies itself: it limits no other hold.
    bool is_final = false;
  };

  void Add(const Entry& entry);
  // The entry must be equal to one that was added.
  void Remove(const Entry& entry);
  // Sets the validity in the response to a ping that was received at `received`.
  void Report(BootTime received, Pong* pong) const;
  // The first time at which a lease that is still renewed has only half left. Its renewal is late
  // then, because it is due when two thirds are left.
  BootTime FirstLateRenewal() const;

 private:
  struct Bucket {
    uint64_t key = 0;  // the class, then the time; final leases come last in their class
    size_t holds = 0;
    BootTime end;          // the earliest; of final leases, the latest
    int64_t lease_ns = 0;  // the longest
  };

  std::vector<Bucket> buckets_;  // sorted by key
};

}  // namespace holdfast::engine
