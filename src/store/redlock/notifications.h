// SPDX-License-Identifier: Apache-2.0
//
// Passes a Redlock's notifications on. It forwards the servers' wake-ups, which announce that a key
// was released, to the engine. A wake-up is only a reason to try again: it can be repeated or lost.
//
// It also tracks whether any daemon has a watch. While one does, it publishes this daemon's grants
// as watch events. The servers cannot do that, because only the daemon knows that a quorum has
// granted the key, and with which token.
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
  // Records which servers granted a failed attempt, and ignores their wake-ups. Those only announce
  // the undo of partial grants, so waiters would wake each other without end.
  void NoteBlockers(const KeyName& name, const Votes& votes);
  // Does the same for a vote that came after the attempt had failed.
  void NoteLateVote(const KeyName& name, const Votes::Vote& vote);
  // Ends all subscriptions.
  void Clear();

  // Repeats all subscriptions at a server that has reconnected.
  void Resubscribe(size_t member);
  // Emits StoreEvent::kAudience if the servers' reports of whether any daemon watches have changed.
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
