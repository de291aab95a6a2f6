// SPDX-License-Identifier: Apache-2.0
//
// Serves watches. The service delivers the events that daemons publish. Nobody publishes the expiry
// of a dead daemon's hold, so the keys that are seen held are also checked at their deadlines.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "src/store/versioned/desk_worker.h"

namespace holdfast::versioned {

class KeyWatch {
 public:
  // Everything outlives it.
  KeyWatch(RecordService* service, Desks* desks, DeskWorker* worker, Outlet* outlet,
           const Clock* clock)
      : service_(service), desks_(*desks), worker_(*worker), outlet_(*outlet), clock_(clock) {}

  // Answered once the service has registered the watch.
  void Begin(const WatchOp& op, OnReply on_reply);
  void End(const UnwatchOp& op);
  // The service has forgotten all watches.
  void Reset();
  // Holds may have begun without an event. Reports a gap and reads them.
  void CatchUp();
  void OnNews(const std::string& news, int64_t revision);

  BootTime next_refresh() const { return listening_ ? next_listen_ : BootTime::Infinite(); }
  void KeepListening(BootTime now);

 private:
  // Sends the current watches. One call is in flight at a time, because a service may reorder them.
  void Register(OnReply on_reply);
  void SendRegistration();
  void OnRegistered(BootTime sent);
  void LookThrough(const WatchOp& op, const std::string& cursor);
  // Follows a record that predates the watch, so that the expiry of its holds is reported.
  void Track(const KeyName& name, const Snapshot& snapshot);
  void LookOutFor(const KeyNews& news);

  RecordService* const service_;
  Desks& desks_;
  DeskWorker& worker_;
  Outlet& outlet_;
  const Clock* const clock_;
  bool listening_ = false;
  bool read_failed_ = false;  // so some holds are not followed
  BootTime next_listen_;
  BootTime registered_until_;
  std::vector<WatchOp> watches_;
  std::set<WatchOp> looked_through_;
  bool registering_ = false;
  std::vector<OnReply> to_register_;
};

}  // namespace holdfast::versioned
