// SPDX-License-Identifier: Apache-2.0
//
// Provides the etcd leases that make records expire, so that nothing is left if all daemons die. A
// lease for each write would double the writes, so records with a similar lifetime share one. A
// lease is never refreshed: a new one replaces it while it still has enough time left.
//
// Threading: the loop's thread.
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

  // Returns a lease that outlasts a write sent now by `keep` rounded up to a power of two in
  // seconds, and by at least 16 s. It may last a quarter and a few seconds longer. 0: there is no
  // usable one. If the lease is due for replacement, this also requests the next one.
  int64_t Cached(absl::Duration keep);
  // The same, but if there is no usable lease, it requests one and waits for it. The callback may
  // come from within the call.
  void Find(absl::Duration keep, OnLease on_lease);

  // An upper bound of the age of the lease that was just returned for `keep`.
  absl::Duration AgeFor(absl::Duration keep);
  // Drops a lease that etcd no longer knows.
  void Forget(int64_t lease);

 private:
  // The current lease for one lifetime, which is a power of two in seconds.
  struct Bucket {
    int64_t lease = 0;
    BootTime requested;
    BootTime renew_at;    // when to request the next lease
    BootTime good_until;  // when to stop using this one
    bool requesting = false;
    std::vector<OnLease> waiting;
  };

  void Grant(int64_t seconds);

  Calls* const calls_;
  const Clock* const clock_;
  std::map<int64_t, Bucket> buckets_;
};

}  // namespace holdfast::etcd
