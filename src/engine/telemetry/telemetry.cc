// SPDX-License-Identifier: Apache-2.0
#include "src/engine/telemetry/telemetry.h"

#include "src/base/names.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

AcquireOutcome OutcomeOf(const NotAcquired& refusal) {
  if (refusal.reason == NotAcquiredReason::kBusy) return AcquireOutcome::kBusy;
  return refusal.reason == NotAcquiredReason::kDeadlock ? AcquireOutcome::kDeadlock
                                                        : AcquireOutcome::kTimeout;
}

AcquireOutcome OutcomeOf(const absl::Status& status) {
  if (ReasonOf(status) == Reason::kDraining) return AcquireOutcome::kDraining;
  switch (status.code()) {
    case absl::StatusCode::kCancelled:
    case absl::StatusCode::kAborted:
    case absl::StatusCode::kNotFound:  // the session has ended
      return AcquireOutcome::kCancelled;
    case absl::StatusCode::kUnavailable:
    case absl::StatusCode::kInternal:
      return AcquireOutcome::kUnavailable;
    case absl::StatusCode::kResourceExhausted:
      return AcquireOutcome::kLimited;
    default:
      return AcquireOutcome::kRejected;
  }
}

AcquireOutcome OutcomeOf(const decltype(Reply::result)& answer) {
  if (const auto* refusal = std::get_if<NotAcquired>(&answer)) return OutcomeOf(*refusal);
  if (const auto* none = std::get_if<NoneGranted>(&answer)) return OutcomeOf(none->why);
  const auto* status = std::get_if<absl::Status>(&answer);
  return status != nullptr ? OutcomeOf(*status) : AcquireOutcome::kRejected;
}

}  // namespace

Telemetry::Telemetry(const SharedText& default_namespace) { Find(default_namespace); }

Telemetry::Namespace& Telemetry::Find(const SharedText& ns) {
  latest_name_ = ns;
  if (const auto found = by_name_.find(ns); found != by_name_.end()) {
    latest_ = found->second;
  } else if (by_name_.size() < kMaxNamespaces && CheckNamespace(ns).ok()) {
    latest_ = by_name_[ns] = &namespaces_.emplace_back();
    latest_->stats.name = ns;
  } else {
    if (other_ == nullptr) {
      other_ = &namespaces_.emplace_back();
      other_->stats.name = kOtherNamespaces;
    }
    latest_ = other_;
  }
  return *latest_;
}

void Telemetry::CountRefusal(const SharedText& ns, const decltype(Reply::result)& answer,
                             BootTime received, BootTime now) {
  NamespaceStats& stats = Of(ns).stats;
  const AcquireOutcome outcome = OutcomeOf(answer);
  ++stats.acquires.of(outcome);
  if (outcome == AcquireOutcome::kTimeout) stats.wait.Record(now.nanos() - received.nanos());
}

Telemetry::Gauges Telemetry::TotalGauges() const {
  Gauges total;
  for (const Namespace& ns : namespaces_) {
    total.holds += ns.holds.size();
    total.waiters += ns.waiters.size();
  }
  return total;
}

Stats Telemetry::Snapshot(BootTime now) const {
  Stats copy{{}, store, renewals, crowded_key, revocations};
  for (const Namespace& ns : namespaces_) {
    NamespaceStats& stats = copy.namespaces.emplace_back(ns.stats);
    stats.holds = ns.holds.size();
    stats.waiters = ns.waiters.size();
    stats.oldest_hold = ns.holds.OldestAge(now);
    stats.oldest_wait = ns.waiters.OldestAge(now);
  }
  return copy;
}

}  // namespace holdfast::engine
