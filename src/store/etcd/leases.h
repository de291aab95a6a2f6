// SPDX-License-Identifier: Apache-2.0
//
// etcd's leases, shared by all that is to be kept about as long: whatever is attached to one
// vanishes when it ends, so nothing is left where all daemons are dead. A lease for each write
// would double the writes. None is kept alive: a new one takes its place while it still lasts long
// enough.
//
// Threading: the thread of the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/store/etcd/calls.h"

namespace holdfast::etcd {

class Leases {
 public:
  using OnLease = std::function<void(const grpc::Status&, int64_t lease)>;

  // Both outlive it.
  Leases(Calls* calls, const Clock* clock) : calls_(calls), clock_(clock) {}

  // A lease that lasts for `keep` at least after a call that is sent now was carried out, and not
  // much more than twice as long. 0: there is none yet.
  int64_t AtHand(absl::Duration keep);
  // Answers one at once or later.
  void Find(absl::Duration keep, OnLease on_lease);

  // An upper bound of the age of the lease that was just returned for `keep`.
  absl::Duration AgeFor(absl::Duration keep);
  // etcd does not know it any more.
  void Forget(int64_t lease);

 private:
  // Of one length, a power of two of seconds.
  struct Shelf {
    int64_t lease = 0;
    BootTime requested;
    BootTime renew_at;    // from then on the next one is asked for,
    BootTime good_until;  // and from then on this one is not given out any more
    bool asking = false;
    std::vector<OnLease> waiting;
  };

  void Grant(int64_t seconds);

  Calls* const calls_;
  const Clock* const clock_;
  std::map<int64_t, Shelf> shelves_;
};

}  // namespace holdfast::etcd
