// SPDX-License-Identifier: Apache-2.0
//
// Wake-ups, which come from any server, and watch events, which come from one of them.
#pragma once

#include <set>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/redlock/coordinator.h"

namespace holdfast::redlock {

class Notifications {
 public:
  // Both outlive it.
  Notifications(const Members& members, Coordinator* coordinator)
      : members_(members), coordinator_(*coordinator) {}

  // Records a subscription. The caller sends it to the servers.
  void Subscribe(const KeyName& name);
  void Unsubscribe(const KeyName& name);
  // Only the servers that refused an attempt can wake its waiters.
  void NoteBlockers(const KeyName& name, const Votes& votes);
  void Watch(const StoreRequest& request);
  void Unwatch(const UnwatchOp& op);
  // Ends all subscriptions and watches.
  void Clear();

  void Resubscribe(size_t member);
  // Moves the watches if their server is down.
  void WatchElsewhere();
  void MindAudience();
  void OnWake(size_t member, StoreEvent event);
  void OnNews(size_t member, StoreEvent event);

  // Whether any daemon watches.
  bool is_heard() const { return audience_ || !watches_.empty(); }
  void TellGranted(const AcquireOp& op, const Granted& granted);

 private:
  const Members& members_;
  Coordinator& coordinator_;
  absl::flat_hash_map<KeyName, std::vector<bool>> subscribed_;  // and which servers can wake it
  std::set<WatchOp> watches_;
  size_t watched_member_ = 0;
  bool audience_ = false;
};

}  // namespace holdfast::redlock
