// SPDX-License-Identifier: Apache-2.0
//
// Serves clients' watches on the versioned store (versioned_store.h). The service (etcd, ZooKeeper
// or PostgreSQL) delivers the events that daemons publish. No daemon publishes the expiry of a dead
// daemon's hold, so watched keys that are held are also tracked: checked at their deadlines.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "src/store/versioned/request_runner.h"

namespace holdfast::versioned {

class KeyWatch {
 public:
  // Everything outlives it.
  KeyWatch(RecordService* service, KeyEntries* entries, RequestRunner* runner, Notifier* notifier,
           const Clock* clock)
      : service_(service),
        entries_(*entries),
        runner_(*runner),
        notifier_(*notifier),
        clock_(clock) {}

  // Responds once the service has registered the watch.
  void Begin(const WatchOp& op, OnReply on_reply);
  void End(const UnwatchOp& op);
  // The service has forgotten all watches.
  void Reset();
  // Holds may have begun without an event. Notifies the watchers that they may have missed events,
  // and reads those holds.
  void CatchUp();
  // Encoded watch events have arrived (news_codec.h).
  void OnNews(const std::string& news, int64_t revision);

  BootTime next_refresh() const { return listening_ ? next_listen_ : BootTime::Infinite(); }
  // Renews the registration if that is due.
  void KeepListening(BootTime now);

 private:
  // Sends the current watches. One call is in flight at a time, because a service may reorder them.
  void Register(OnReply on_reply);
  void SendRegistration();
  void OnRegistered(BootTime sent);
  // Reads the records that the watch covers, and tracks them.
  void Scan(const WatchOp& op, const std::string& cursor);
  // Follows a record that predates the watch, so that the expiry of its holds is reported.
  void Track(const KeyName& name, const Snapshot& snapshot);
  void UpdateTracking(const KeyNews& news);

  RecordService* const service_;
  KeyEntries& entries_;
  RequestRunner& runner_;
  Notifier& notifier_;
  const Clock* const clock_;
  bool listening_ = false;
  bool read_failed_ = false;  // so some holds are not followed
  BootTime next_listen_;
  BootTime registered_until_;
  std::vector<WatchOp> watches_;
  std::set<WatchOp> scanned_;
  bool registering_ = false;
  std::vector<OnReply> to_register_;
};

}  // namespace holdfast::versioned
