// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/leases.h"

#include <algorithm>
#include <utility>

#include "src/store/etcd/stored.h"

namespace holdfast::etcd {
namespace {

constexpr int64_t kShortest = 16;
constexpr int64_t kLongest = int64_t{1} << 30;  // 34 years
// An etcd without room refuses new leases, but not transactions within transactions (changes.h).
constexpr absl::Duration kLongestGivenOut = absl::Minutes(1);
// Longer leases are exempt from that. A new one each minute would add up to hundreds for each
// daemon.
constexpr int64_t kLongestOftenReplaced = 512;
// From when a lease is given out until the call that it is for was carried out at the latest.
constexpr absl::Duration kOnItsWay = absl::Seconds(5);

int64_t ShelfFor(absl::Duration keep) {
  int64_t seconds = kShortest;
  while (seconds < kLongest && absl::Seconds(seconds) < keep) seconds *= 2;
  return seconds;
}

}  // namespace

int64_t Leases::AtHand(absl::Duration keep) {
  const int64_t seconds = ShelfFor(keep);
  const Shelf& shelf = shelves_[seconds];
  const BootTime now = clock_->Now();
  if (shelf.lease == 0 || now >= shelf.good_until) return 0;
  if (now >= shelf.renew_at && !shelf.asking) Grant(seconds);
  return shelf.lease;
}

void Leases::Find(absl::Duration keep, OnLease on_lease) {
  if (const int64_t lease = AtHand(keep); lease != 0) return on_lease(grpc::Status::OK, lease);
  const int64_t seconds = ShelfFor(keep);
  Shelf& shelf = shelves_[seconds];
  shelf.waiting.push_back(std::move(on_lease));
  if (!shelf.asking) Grant(seconds);
}

void Leases::Grant(int64_t seconds) {
  Shelf& shelf = shelves_[seconds];
  shelf.asking = true;
  // Its time begins when etcd grants it, by a clock that may be a little faster than ours.
  absl::Duration given_out = std::min(absl::Seconds(seconds) / 4, kMaxLeaseAge);
  if (seconds <= kLongestOftenReplaced) given_out = std::min(given_out, kLongestGivenOut);
  const absl::Duration ttl =
      (absl::Seconds(seconds) + given_out + kOnItsWay) * 1.002 + absl::Seconds(1);
  const BootTime asked = clock_->Now();
  rpc::LeaseGrantRequest request;
  request.set_ttl(absl::ToInt64Seconds(ttl) + 1);
  calls_->Ask(kLeaseGrant, std::move(request),
              [this, seconds, given_out, asked](const grpc::Status& status,
                                                rpc::LeaseGrantResponse& response) {
                Shelf& granted = shelves_[seconds];
                granted.asking = false;
                if (status.ok()) {
                  granted.lease = response.id();
                  granted.requested = asked;
                  granted.good_until = asked + given_out;
                  granted.renew_at = asked + given_out / 2;
                }
                const int64_t lease = granted.lease;
                for (const OnLease& fn : std::exchange(granted.waiting, {})) fn(status, lease);
              });
}

absl::Duration Leases::AgeFor(absl::Duration keep) {
  return clock_->Now() - shelves_[ShelfFor(keep)].requested;
}

void Leases::Forget(int64_t lease) {
  for (auto& [seconds, shelf] : shelves_) {
    if (shelf.lease == lease) shelf.lease = 0;
  }
}

}  // namespace holdfast::etcd
