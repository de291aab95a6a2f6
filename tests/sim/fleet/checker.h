// SPDX-License-Identifier: Apache-2.0
//
// The properties that a scenario must keep, judged by what its clients believe.
//
// Always: no two conflicting holders are valid at once, and fencing tokens increase. In a strict
// scenario, whose faults are short and far apart, also: no lock is lost without cause, a revoked
// lock is lost for that reason, and nothing extends a lock after its release.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>
#include <vector>
#include "src/engine/api/commands.h"
#include "tests/sim/fleet/backend.h"

namespace holdfast::sim::fleet {

// How often each kind of event happened, so that a search can tell that it reached them.
using Coverage = std::map<std::string, int64_t>;

class Holder {
 public:
  virtual ~Holder() = default;
  // The grant that it relies on at this moment, by its own clock; null: none.
  virtual const engine::Grant* ValidGrant(int key) = 0;
};

class Checker {
 public:
  Checker(World* world, bool strict, Coverage* coverage)
      : world_(world), strict_(strict), coverage_(*coverage) {}

  void Add(Holder* holder) { holders_.push_back(holder); }
  // Validity never comes back once it has ended, so an overlap can only begin with a grant.
  void OnGranted(Holder* holder, int key);
  // `unchecked`: the daemon that served the hold before may have answered without the store. As on
  // an unbroken stream, only its next renewal shows a force-release at another daemon.
  void OnKept(const engine::Grant& grant, bool unchecked);
  // A resume with this grant reaches a daemon after `delay`, and may reclaim it for one lease.
  void OnLateGrant(const engine::KnownHold& known, Nanos delay);
  // Not for a hold that reached its max hold.
  void OnLost(const engine::Grant& grant, LossReason reason);
  void OnReleased(const engine::Grant& grant, absl::Duration lease);
  void OnRenewed(const SharedText& hold_id, absl::Duration remaining);
  // The hold is ended for this reason before its client resumes.
  void ExpectLoss(const engine::Grant& grant, LossReason reason);

  bool strict() const { return strict_; }
  void Count(const char* event) { ++coverage_[event]; }
  void Fail(const std::string& violation);
  // The first one; empty: none.
  const std::string& violation() const { return violation_; }

 private:
  World* const world_;
  const bool strict_;
  Coverage& coverage_;
  std::vector<Holder*> holders_;
  std::array<int64_t, kKeys> tokens_{};
  std::map<SharedText, LossReason> revoked_;
  std::map<SharedText, Nanos> over_by_;  // of released holds
  std::map<SharedText, Nanos> reclaimable_until_;
  std::string violation_;
};

}  // namespace holdfast::sim::fleet
