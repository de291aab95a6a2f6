// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/record_ages.h"

#include <algorithm>
#include <memory>
#include <utility>

namespace holdfast::etcd {
namespace {

constexpr size_t kMaxCachedLeases = 4096;

absl::Duration LeastAgeOf(const rpc::LeaseTimeToLiveResponse& lease) {
  if (lease.ttl() < 0 || lease.ttl() >= lease.granted_ttl()) return absl::ZeroDuration();
  // etcd's clock may run a little faster than the writer's.
  return absl::Seconds(lease.granted_ttl() - lease.ttl() - 1) * 0.999;
}

}  // namespace

void RecordAges::Fill(const std::vector<versioned::Snapshot*>& snapshots,
                      std::function<void()> done) {
  const auto pending = std::make_shared<size_t>(1);
  const auto finish_one = [pending, done = std::move(done)] {
    if (--*pending == 0) done();
  };
  for (versioned::Snapshot* const snapshot : snapshots) {
    if (snapshot->timer == 0) continue;
    ++*pending;
    FindGrantTime(snapshot->timer, [this, snapshot, finish_one](BootTime granted_by) {
      const absl::Duration age = clock_->Now() - granted_by - snapshot->written_after;
      snapshot->age = std::max(age, absl::ZeroDuration());
      finish_one();
    });
  }
  finish_one();
}

void RecordAges::FindGrantTime(int64_t lease, std::function<void(BootTime)> done) {
  if (leases_.size() >= kMaxCachedLeases) {
    std::erase_if(leases_, [](const auto& cached) { return cached.second.granted_by.has_value(); });
  }
  Lease& known = leases_[lease];
  if (known.granted_by.has_value()) return done(*known.granted_by);
  known.waiting.push_back(std::move(done));
  if (known.waiting.size() > 1) return;
  rpc::LeaseTimeToLiveRequest request;
  request.set_id(lease);
  calls_->Invoke(kLeaseTimeToLive, std::move(request),
                 [this, lease](const grpc::Status& status, rpc::LeaseTimeToLiveResponse& response) {
                   const BootTime by =
                       clock_->Now() - (status.ok() ? LeastAgeOf(response) : absl::ZeroDuration());
                   Lease& found = leases_[lease];
                   found.granted_by = by;
                   for (const auto& waiter : std::exchange(found.waiting, {})) waiter(by);
                 });
}

}  // namespace holdfast::etcd
