// SPDX-License-Identifier: Apache-2.0
//
// Restores a hold on the Redlock servers that lack it, so that it survives the failure of further
// servers. A server lacks a hold if it was unreachable at the grant, has lost its data, or had
// voted for a rival acquire that failed. The hold is copied from a server that has it. README.md
// says when that is safe.
//
// The owner's next acquire or release cancels a restoration, because the copy would be out of date.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/redlock/coordinator.h"

namespace holdfast::redlock {

// The latest grant or renewal of a hold. The engine keeps it as the hold's RenewalNote.
struct Confirmation {
  uint64_t servers = 0;  // a bit for each server that had the hold
  BootTime valid_until;

  static Confirmation Of(const Votes& votes, BootTime valid_until);
  static Confirmation FromNote(const RenewalNote& note);
  RenewalNote ToNote() const;
};

class ReadRepair {
 public:
  // Everything outlives it.
  ReadRepair(const Members& members, const Clock& clock, Coordinator* coordinator)
      : members_(members), clock_(clock), coordinator_(*coordinator) {}

  // For a hold that a quorum has just granted: `source` has it, and `lacking` do not.
  void Begin(const HoldRef& hold, size_t source, std::vector<size_t> lacking);
  // Restores the hold where `votes` show that it is missing, if they and `last` prove that it has
  // not ended. Calls `done` once, possibly at once. A request sent from then on finds the copies.
  void Restore(const HoldRef& hold, Mode mode, const Votes& votes, const Confirmation& last,
               std::function<void()> done);

  void Cancel(const HoldRef& hold) { repairs_.erase({hold.name, hold.owner}); }
  // A force-release may be on its way to some servers for `span`. Until then that hold, or any of
  // the key if `hold_id` is empty, is not restored.
  void NoteForced(const KeyName& name, const SharedText& hold_id, absl::Duration span);

 private:
  using ForcedHold = std::pair<KeyName, std::string>;
  struct Repair {
    uint64_t id = 0;
    size_t reads = 0;  // requests to a source that have no response yet
  };
  // From which server to copy the hold, to which servers, and until when that is safe.
  struct Plan {
    size_t source = 0;
    std::vector<size_t> lacking;
    BootTime deadline = BootTime::Infinite();
  };

  Plan PlanFor(const HoldRef& hold, Mode mode, const Votes& votes, const Confirmation& last) const;
  void Run(const HoldRef& hold, Plan plan, std::function<void()> done);
  void Copy(const HoldRef& hold, const Granted& known, Member& to);
  bool WasForced(const HoldRef& hold);
  void ForgetOldForces();

  const Members& members_;
  const Clock& clock_;
  Coordinator& coordinator_;
  absl::flat_hash_map<OwnerKey, Repair> repairs_;
  std::deque<std::pair<BootTime, ForcedHold>> forces_;  // by their end
  absl::flat_hash_map<ForcedHold, size_t> forced_;      // how often each is among them
};

}  // namespace holdfast::redlock
