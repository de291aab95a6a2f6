// SPDX-License-Identifier: Apache-2.0
//
// Forwards the servers' wake-ups to the engine, tracks whether any daemon watches, and publishes
// this daemon's grants as watch events. A wake-up is only a reason to try again: it can be repeated
// or lost.
#pragma once

#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/redlock/watches.h"

namespace holdfast::redlock {

class Notifications {
 public:
  // Everything outlives it.
  Notifications(const Members& members, const Watches& watches, Coordinator* coordinator)
      : members_(members), watches_(watches), coordinator_(*coordinator) {}

  // Records a subscription. The caller sends it to the servers.
  void Subscribe(const KeyName& name);
  void Unsubscribe(const KeyName& name);
  // Only the servers that refused an attempt can wake its waiters.
  void NoteBlockers(const KeyName& name, const Votes& votes);
  // A vote that came after the attempt was lost.
  void NoteLateVote(const KeyName& name, const Votes::Vote& vote);
  // Ends all subscriptions.
  void Clear();

  void Resubscribe(size_t member);
  void UpdateAudience();
  void OnWake(size_t member, StoreEvent event);

  // Whether any daemon watches.
  bool has_watchers() const { return audience_ || !watches_.empty(); }
  void PublishGrant(const AcquireOp& op, const Granted& granted);

 private:
  const Members& members_;
  const Watches& watches_;
  Coordinator& coordinator_;
  absl::flat_hash_map<KeyName, std::vector<bool>> subscribed_;  // and which servers can wake it
  bool audience_ = false;
};

}  // namespace holdfast::redlock
