// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/leases.h"

#include <algorithm>
#include <utility>

#include "src/store/etcd/stored.h"

namespace holdfast::etcd {
namespace {

constexpr int64_t kShortest = 16;
constexpr int64_t kLongest = int64_t{1} << 30;  // 34 years
// A full etcd refuses new leases, but not nested transactions (changes.h). Replacing leases this
// often makes the daemon notice.
constexpr absl::Duration kLongestUse = absl::Minutes(1);
// Longer leases are exempt from that. A new one each minute would add up to hundreds for each
// daemon.
constexpr int64_t kLongestOftenReplaced = 512;
// The longest expected time from choosing a lease until etcd applies the write.
constexpr absl::Duration kMaxTransit = absl::Seconds(5);

int64_t BucketFor(absl::Duration keep) {
  int64_t seconds = kShortest;
  while (seconds < kLongest && absl::Seconds(seconds) < keep) seconds *= 2;
  return seconds;
}

}  // namespace

int64_t Leases::Cached(absl::Duration keep) {
  const int64_t seconds = BucketFor(keep);
  const Bucket& bucket = buckets_[seconds];
  const BootTime now = clock_->Now();
  if (bucket.lease == 0 || now >= bucket.good_until) return 0;
  if (now >= bucket.renew_at && !bucket.requesting) Grant(seconds);
  return bucket.lease;
}

void Leases::Find(absl::Duration keep, OnLease on_lease) {
  if (const int64_t lease = Cached(keep); lease != 0) return on_lease(grpc::Status::OK, lease);
  const int64_t seconds = BucketFor(keep);
  Bucket& bucket = buckets_[seconds];
  bucket.waiting.push_back(std::move(on_lease));
  if (!bucket.requesting) Grant(seconds);
}

void Leases::Grant(int64_t seconds) {
  Bucket& bucket = buckets_[seconds];
  bucket.requesting = true;
  // The TTL starts when etcd grants the lease, by a clock that may run a little faster than ours.
  absl::Duration used_for = std::min(absl::Seconds(seconds) / 4, kMaxLeaseAge);
  if (seconds <= kLongestOftenReplaced) used_for = std::min(used_for, kLongestUse);
  const absl::Duration ttl =
      (absl::Seconds(seconds) + used_for + kMaxTransit) * 1.002 + absl::Seconds(1);
  const BootTime asked = clock_->Now();
  rpc::LeaseGrantRequest request;
  request.set_ttl(absl::ToInt64Seconds(ttl) + 1);
  calls_->Invoke(kLeaseGrant, std::move(request),
                 [this, seconds, used_for, asked](const grpc::Status& status,
                                                  rpc::LeaseGrantResponse& response) {
                   Bucket& granted = buckets_[seconds];
                   granted.requesting = false;
                   if (status.ok()) {
                     granted.lease = response.id();
                     granted.requested = asked;
                     granted.good_until = asked + used_for;
                     granted.renew_at = asked + used_for / 2;
                   }
                   const int64_t lease = granted.lease;
                   for (const OnLease& fn : std::exchange(granted.waiting, {})) fn(status, lease);
                 });
}

absl::Duration Leases::AgeFor(absl::Duration keep) {
  return clock_->Now() - buckets_[BucketFor(keep)].requested;
}

void Leases::Forget(int64_t lease) {
  for (auto& [seconds, bucket] : buckets_) {
    if (bucket.lease == lease) bucket.lease = 0;
  }
}

}  // namespace holdfast::etcd
