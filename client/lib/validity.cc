// SPDX-License-Identifier: Apache-2.0
#include "client/lib/validity.h"

#include <algorithm>

namespace holdfast::client {
namespace {

constexpr absl::Duration kShortestPingInterval = absl::Milliseconds(20);

}  // namespace

HoldValidity::HoldValidity(BootTime sent, const GrantTimes& grant)
    : lease_class_(grant.lease_class),
      first_lease_(grant.lease),
      lease_(grant.lease),
      margin_(grant.safety_margin),
      lease_until_(sent + (grant.waited + grant.lease - grant.safety_margin)) {
  if (grant.max_hold_remaining.has_value()) {
    max_until_ = sent + (grant.waited + *grant.max_hold_remaining - grant.safety_margin);
  }
}

void HoldValidity::OnGrantAgain(BootTime sent, const GrantTimes& grant) {
  const HoldValidity again(sent, grant);
  lease_class_ = again.lease_class_;
  lease_ = std::max(lease_, again.lease_);
  margin_ = std::max(margin_, again.margin_);
  lease_until_ = std::max(lease_until_, again.lease_until_);
  // A re-entry does not change the max hold: of two computations the earlier one is the safe one.
  max_until_ = std::min(max_until_, again.max_until_);
}

void HoldValidity::OnPong(BootTime sent, absl::Duration valid_for) {
  lease_until_ = std::max(lease_until_, sent + (valid_for - margin_));
}

void HoldValidity::OnPong(BootTime sent, const PongTimes& pong) {
  if (lease_class_ == 0 && pong.valid_for.has_value()) return OnPong(sent, *pong.valid_for);
  for (const PongTimes::Class& entry : pong.classes) {
    if (entry.lease_class != lease_class_) continue;
    lease_until_ = std::max(lease_until_, sent + (entry.valid_for - entry.safety_margin));
  }
}

BootTime HoldValidity::until() const { return std::min(lease_until_, max_until_); }

SessionValidity::SessionValidity(BootTime sent, absl::Duration ttl, absl::Duration safety_margin)
    : ttl_(ttl), margin_(safety_margin), until_(BootTime::Infinite()) {
  if (ttl_ > absl::ZeroDuration()) until_ = sent + (ttl_ - margin_);
}

void SessionValidity::OnPong(BootTime sent) {
  if (ttl_ > absl::ZeroDuration()) until_ = std::max(until_, sent + (ttl_ - margin_));
}

void SessionValidity::ExtendToLeases(BootTime last_hold) { until_ = std::max(until_, last_hold); }

void SessionValidity::OnResumed(BootTime sent) {
  if (ttl_ > absl::ZeroDuration()) until_ = sent + (ttl_ - margin_);
}

bool SessionValidity::IsResumeLate(BootTime sent, BootTime now) const {
  const absl::Duration span = ttl_ - margin_;
  return ttl_ > absl::ZeroDuration() && sent + span < until_ && now - sent >= span - span / 10;
}

absl::Duration PingInterval(absl::Duration ttl, std::optional<absl::Duration> shortest_lease,
                            std::optional<absl::Duration> valid_for) {
  absl::Duration span = ttl > absl::ZeroDuration() ? ttl : absl::InfiniteDuration();
  if (shortest_lease.has_value()) span = std::min(span, *shortest_lease);
  const bool late =
      shortest_lease.has_value() && valid_for.has_value() && *valid_for < *shortest_lease / 2;
  const absl::Duration interval = late ? std::min(span / 3, *shortest_lease / 10) : span / 3;
  return std::max(interval, kShortestPingInterval);
}

}  // namespace holdfast::client
