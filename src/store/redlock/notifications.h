// SPDX-License-Identifier: Apache-2.0
//
// Wake-ups, which come from any server, and the watch events that this daemon has to publish.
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
  void MindAudience();
  void OnWake(size_t member, StoreEvent event);

  // Whether any daemon watches.
  bool is_heard() const { return audience_ || !watches_.empty(); }
  void TellGranted(const AcquireOp& op, const Granted& granted);

 private:
  const Members& members_;
  const Watches& watches_;
  Coordinator& coordinator_;
  absl::flat_hash_map<KeyName, std::vector<bool>> subscribed_;  // and which servers can wake it
  bool audience_ = false;
};

}  // namespace holdfast::redlock
