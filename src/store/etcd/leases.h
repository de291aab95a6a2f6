// SPDX-License-Identifier: Apache-2.0
//
// Provides the etcd leases that make records expire, so that nothing is left if all daemons die. A
// lease for each write would double the writes, so records with a similar lifetime share one. A
// lease is never refreshed: a new one replaces it while it still has enough time left.
//
// For each put of a user other than root, etcd checks the permission for every key on the put's
// lease (since 3.4.44, 3.5.30 and 3.6.11). With a user, a lease is therefore also replaced when it
// has many records.
//
// Threading: the loop's thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/store/etcd/calls.h"

namespace holdfast::etcd {

class Leases {
 public:
  using OnLease = std::function<void(const grpc::Status&, int64_t lease)>;

  // A hash of a record's name. The daemon's few other keys all count as record 0.
  using RecordId = size_t;

  // The pointers outlive it.
  Leases(Calls* calls, const Clock* clock, bool has_user)
      : calls_(calls), clock_(clock), has_user_(has_user) {}

  // Returns a lease that outlasts a write sent now by `keep` rounded up to a power of two in
  // seconds, and by at least 16 s. It may last a quarter and a few seconds longer. 0: there is no
  // usable one. If the lease is due for replacement, this also requests the next one.
  // An urgent write may use a full lease until the next one arrives.
  int64_t Cached(absl::Duration keep, RecordId record, bool is_urgent = false);
  // The same, but if there is no usable lease, it requests one and waits for it. The callback may
  // come from within the call.
  void Find(absl::Duration keep, OnLease on_lease, RecordId record = 0);
  // The record is being removed, which makes room on its lease.
  void Detach(RecordId record);

  // An upper bound of the age of the lease that was just returned for `keep`.
  absl::Duration AgeFor(absl::Duration keep);
  // Drops a lease that etcd no longer knows.
  void Forget(int64_t lease);

 private:
  // The current lease for one lifetime, which is a power of two in seconds.
  struct Bucket {
    int64_t lease = 0;
    BootTime requested;
    BootTime renew_at;                      // when to request the next lease
    BootTime good_until;                    // when to stop using this one
    absl::flat_hash_set<RecordId> records;  // on the lease; empty without a user
    size_t requests = 0;                    // in flight; enough for all that are waiting
    std::deque<std::pair<RecordId, OnLease>> waiting;
  };

  void Grant(int64_t seconds);
  void ServeWaiting(Bucket& bucket, const grpc::Status& status) const;

  Calls* const calls_;
  const Clock* const clock_;
  const bool has_user_;
  std::map<int64_t, Bucket> buckets_;
};

}  // namespace holdfast::etcd
