// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/leases.h"

#include <algorithm>
#include <utility>
#include <vector>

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
// The next lease is requested at half of this, so that a steady load does not wait for it.
constexpr size_t kMaxRecordsPerLease = 64;

int64_t BucketFor(absl::Duration keep) {
  int64_t seconds = kShortest;
  while (seconds < kLongest && absl::Seconds(seconds) < keep) seconds *= 2;
  return seconds;
}

}  // namespace

int64_t Leases::Cached(absl::Duration keep, RecordId record, bool is_urgent) {
  const int64_t seconds = BucketFor(keep);
  Bucket& bucket = buckets_[seconds];
  const BootTime now = clock_->Now();
  const size_t records = bucket.records.size();
  if (bucket.lease == 0 || now >= bucket.good_until) return 0;
  if (records >= kMaxRecordsPerLease && !is_urgent) return 0;
  const bool is_due = now >= bucket.renew_at || records >= kMaxRecordsPerLease / 2;
  if (is_due && bucket.requests == 0) Grant(seconds);
  if (has_user_) bucket.records.insert(record);
  return bucket.lease;
}

void Leases::Find(absl::Duration keep, OnLease on_lease, RecordId record) {
  if (const int64_t lease = Cached(keep, record); lease != 0)
    return on_lease(grpc::Status::OK, lease);
  const int64_t seconds = BucketFor(keep);
  Bucket& bucket = buckets_[seconds];
  bucket.waiting.emplace_back(record, std::move(on_lease));
  const bool needs_more =
      has_user_ && bucket.waiting.size() > bucket.requests * kMaxRecordsPerLease;
  if (bucket.requests == 0 || needs_more) Grant(seconds);
}

void Leases::Detach(RecordId record) {
  for (auto& [seconds, bucket] : buckets_) bucket.records.erase(record);
}

void Leases::ServeWaiting(Bucket& bucket, const grpc::Status& status) const {
  std::vector<OnLease> served;
  while (!bucket.waiting.empty() && (!has_user_ || served.size() < kMaxRecordsPerLease)) {
    auto& [record, on_lease] = bucket.waiting.front();
    if (has_user_ && status.ok()) bucket.records.insert(record);
    served.push_back(std::move(on_lease));
    bucket.waiting.pop_front();
  }
  const int64_t lease = bucket.lease;
  for (const OnLease& on_lease : served) on_lease(status, lease);
}

void Leases::Grant(int64_t seconds) {
  ++buckets_[seconds].requests;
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
                   --granted.requests;
                   if (status.ok()) {
                     granted.lease = response.id();
                     granted.records.clear();
                     granted.requested = asked;
                     granted.good_until = asked + used_for;
                     granted.renew_at = asked + used_for / 2;
                   }
                   ServeWaiting(granted, status);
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
