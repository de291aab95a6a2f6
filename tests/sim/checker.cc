// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/checker.h"

#include <algorithm>

#include "src/base/lock_modes.h"

namespace holdfast::sim {
namespace {

// A renewal that was sent before the release may arrive after it.
constexpr Nanos kRenewalInFlight = 100 * kMillisecond;

const std::string& NameOf(LossReason reason) {
  return v1::LossReason_Name(static_cast<v1::LossReason>(reason));
}

}  // namespace

void Checker::CompareHolds() {
  changed_ = false;
  valid_.clear();
  for (Holder* holder : holders_) {
    for (const Hold& hold : holder->holds()) {
      if (!holder->Relies(hold)) continue;
      if (store_ != nullptr) CompareWithStore(hold);
      if (CompareWithOthers(hold)) valid_.push_back(&hold);
    }
  }
}

// Returns whether its owner is one more.
bool Checker::CompareWithOthers(const Hold& hold) {
  bool is_new = true;
  size_t owners = 1;
  for (const Hold* other : valid_) {
    if (other->name != hold.name) continue;
    const bool same_owner = other->owner == hold.owner;
    const bool same_terms =
        hold.mode == other->mode && (hold.limit == other->limit || largest_limit_ > 0);
    is_new = is_new && !same_owner;
    owners += same_owner ? 0 : 1;
    if (same_terms && (same_owner || !RulesOf(hold.mode).alone)) continue;
    Fail("two holders of ", hold.name.key, ": ", other->hold_id, " and ", hold.hold_id);
  }
  if (is_new && owners > 1) Count("keys with several holders");
  if (RulesOf(hold.mode).limited && owners > std::max(hold.limit, largest_limit_)) {
    Fail(owners, " permits of ", hold.name.key, ", limit ", hold.limit);
  }
  return is_new;
}

void Checker::CompareWithStore(const Hold& hold) {
  // A hold that the store has lost is reclaimed, or over, by the end of the grace period.
  if (hold.asked_at <= store_->lost_data_at() || store_->in_grace()) return;
  const table::HoldRecord* const stored = store_->FindHold(hold.name, hold.hold_id);
  if (stored == nullptr) return Fail("the store lacks ", hold.hold_id, ", which is relied on");
  const table::KeyRecord& record = *store_->table().Find(hold.name);
  const int64_t token = RulesOf(record.mode).limited ? stored->number : record.token;
  if (token != hold.token) Fail(hold.hold_id, " has token ", token, ", its holder ", hold.token);
  if (stored->count < hold.count) {
    Fail(hold.hold_id, " counts ", stored->count, ", its holder ", hold.count);
  }
}

void Checker::OnNewHold(const Hold& hold) {
  Count("grants");
  granted_.insert(hold.hold_id);
  if (hold.mode != Mode::kExclusive) return Count(hold.limit > 0 ? "permits" : "shared grants");
  Ownership& latest = latest_[hold.name];
  if (hold.token < latest.token || (hold.token == latest.token && hold.owner != latest.owner)) {
    Fail("the token of ", hold.name.key, " did not increase: ", hold.hold_id);
  }
  latest = {hold.token, hold.owner};
}

void Checker::OnKept(const std::string& hold_id, bool unchecked) {
  Count("holds kept by a resume");
  const std::optional<LossReason> revoked = histories_[hold_id].revoked;
  if (strict_ && revoked.has_value() && !(unchecked && revoked == LossReason::kForced)) {
    Fail("a resume revived ", hold_id);
  }
}

// Whether the holder's own terms, an operator or a policy can have ended the hold.
bool Checker::IsRevocation(const Hold& hold, LossReason reason) const {
  if (reason == LossReason::kMaxHold && hold.max_hold_near != INT64_MAX) return true;
  if (reason == LossReason::kFeedMissed && hold.feed > absl::ZeroDuration()) return true;
  return causes_.contains(reason);
}

void Checker::OnLost(const Hold& hold, const client::Loss& loss) {
  const auto reason = static_cast<LossReason>(loss.reason);
  world_.Note(hold.hold_id, " is lost: ", NameOf(reason), loss.told ? " (notified) " : " ",
              loss.message);
  if (loss.at_max_hold || world_.now() >= hold.max_hold_near) return Count("max holds reached");
  if (histories_[hold.hold_id].revoked == reason) return Count("revocations reported");
  Count("other losses");
  if (strict_) return Fail(hold.hold_id, " is lost although it could be served: ", NameOf(reason));
  // These three only say that time has run out, which any fault can cause.
  const bool timed_out = reason == LossReason::kLeaseExpired || reason == LossReason::kDrained ||
                         reason == LossReason::kSessionClosed;
  if (!timed_out && !IsRevocation(hold, reason) && lost_data_at_ < hold.asked_at) {
    Fail(hold.hold_id, " is reported to its holder as ", NameOf(reason), " without a cause");
  }
}

void Checker::OnReleased(const Hold& hold) {
  History& history = histories_[hold.hold_id];
  history.released = hold;
  AllowReclaim(hold.hold_id, world_.now() + ToNanos(hold.lease));
  CheckReports(history);
}

void Checker::OnRenewed(const std::string& hold_id, Nanos until) {
  if (!strict_) return;
  const History& history = histories_[hold_id];
  if (history.released.has_value() && until > history.extensible_until) {
    Fail(hold_id, " is renewed after its release");
  }
}

void Checker::OnLossReported(const std::string& hold_id, int64_t token, LossReason reason,
                             const char* to_whom) {
  world_.Note(hold_id, " is reported to ", to_whom, " as ", NameOf(reason));
  Count("losses reported by daemons");
  if (strict_ && losses_need_grants_ && !WasGranted(hold_id)) {
    Fail(hold_id, " reached no client, but is reported to ", to_whom, " as ", NameOf(reason));
  }
  History& history = histories_[hold_id];
  history.reports.emplace(std::pair(token, reason), to_whom);
  CheckReports(history);
}

void Checker::CheckReports(const History& history) {
  // A store keeps no record of a release, so after a data loss a former daemon can reclaim the
  // hold.
  if (!history.released.has_value() || history.released->asked_at <= lost_data_at_) return;
  for (const auto& [report, to_whom] : history.reports) {
    const auto [token, reason] = report;
    // A late copy of the acquire has made a new grant under the same hold id.
    if (token > history.released->token) continue;
    if (IsRevocation(*history.released, reason)) continue;
    Fail(history.released->hold_id, " was held until its release, but is reported to ", to_whom,
         " as ", NameOf(reason));
  }
}

void Checker::AllowLosses(LossReason reason) {
  causes_.insert(reason);
  // Another daemon may see only that the hold's end was fixed, as by a force-release.
  if (reason == LossReason::kSessionClosed) causes_.insert(LossReason::kForced);
}

void Checker::OnDataLost() {
  Count("losses of data");
  lost_data_at_ = world_.now();
}

void Checker::ExpectLoss(const std::string& hold_id, LossReason reason) {
  std::optional<LossReason>& revoked = histories_[hold_id].revoked;
  if (!revoked.has_value()) revoked = reason;
  AllowLosses(reason);
}

void Checker::AllowReclaim(const std::string& hold_id, Nanos until) {
  Nanos& extensible_until = histories_[hold_id].extensible_until;
  extensible_until = std::max(extensible_until, until + kRenewalInFlight);
}

}  // namespace holdfast::sim
