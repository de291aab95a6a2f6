// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/fleet/checker.h"

namespace holdfast::sim::fleet {

void Checker::OnGranted(Holder* holder, int key) {
  const engine::Grant* const grant = holder->ValidGrant(key);
  if (grant == nullptr) return;
  Count("grants");
  world_->Note(grant->owner, " holds k", key, " as ", grant->hold_id, ", token ", grant->token);
  for (Holder* other : holders_) {
    const engine::Grant* const held = other == holder ? nullptr : other->ValidGrant(key);
    if (held == nullptr || CanJoin(held->mode, grant->mode)) continue;
    Fail(absl::StrCat("two holders of k", key, ": ", held->hold_id, " and ", grant->hold_id));
  }
  if (grant->mode != Mode::kExclusive) return;
  if (std::exchange(tokens_.at(key), grant->token) >= grant->token) {
    Fail(absl::StrCat("the token of k", key, " did not increase: ", grant->hold_id));
  }
}

void Checker::OnLateGrant(const engine::KnownHold& known, Nanos delay) {
  Nanos& until = reclaimable_until_[known.hold_id];
  until = std::max(until, world_->now() + delay + ToNanos(*known.lease) + 100 * kMillisecond);
}

void Checker::OnKept(const engine::Grant& grant, bool unchecked) {
  Count("holds kept by a resume");
  const auto revoked = revoked_.find(grant.hold_id);
  if (strict_ && revoked != revoked_.end() &&
      !(unchecked && revoked->second == LossReason::kForced))
    Fail(absl::StrCat("a resume revived ", grant.hold_id));
}

void Checker::OnLost(const engine::Grant& grant, LossReason reason) {
  const std::string what =
      absl::StrCat(grant.hold_id, " is lost, reason ", static_cast<int>(reason));
  world_->Note(what);
  const auto revoked = revoked_.find(grant.hold_id);
  const bool expected = revoked != revoked_.end() && revoked->second == reason;
  Count(expected ? "revocations reported" : "other losses");
  if (strict_ && !expected) Fail("false loss: " + what);
}

void Checker::OnReleased(const engine::Grant& grant, absl::Duration lease) {
  over_by_[grant.hold_id] = world_->now() + ToNanos(lease) + 100 * kMillisecond;
}

void Checker::OnRenewed(const SharedText& hold_id, absl::Duration remaining) {
  const auto released = over_by_.find(hold_id);
  if (strict_ && released != over_by_.end() &&
      world_->now() + ToNanos(remaining) >
          std::max(released->second, reclaimable_until_[hold_id])) {
    Fail(absl::StrCat(hold_id, " is renewed after its release"));
  }
}

void Checker::ExpectLoss(const engine::Grant& grant, LossReason reason) {
  revoked_.try_emplace(grant.hold_id, reason);
}

void Checker::Fail(const std::string& violation) {
  if (violation_.empty()) violation_ = violation;
}

}  // namespace holdfast::sim::fleet
