// SPDX-License-Identifier: Apache-2.0
//
// Serves watches. The service delivers the events that daemons publish. Nobody publishes the expiry
// of a dead daemon's hold, so the keys that are seen held are also checked at their deadlines.
#pragma once

#include <set>
#include <string>
#include <utility>

#include "src/store/versioned/desk_worker.h"

namespace holdfast::versioned {

class KeyWatch {
 public:
  // Everything outlives it.
  KeyWatch(RecordService* service, Desks* desks, DeskWorker* worker, Outlet* outlet,
           const Clock* clock)
      : service_(service), desks_(*desks), worker_(*worker), outlet_(*outlet), clock_(clock) {}

  // The service has confirmed a Listen() for this watch.
  void Begin(const WatchOp& op);
  void End();
  // The service has forgotten all watches.
  void Reset();
  void OnNews(const std::string& news, int64_t revision);

  BootTime next_refresh() const { return listening_ ? next_listen_ : BootTime::Infinite(); }
  void KeepListening(BootTime now);

 private:
  void LookThrough(const std::string& ns, const std::string& prefix, const std::string& cursor);
  void LookOutFor(const KeyNews& news);

  RecordService* const service_;
  Desks& desks_;
  DeskWorker& worker_;
  Outlet& outlet_;
  const Clock* const clock_;
  bool listening_ = false;
  BootTime next_listen_;
  std::set<std::pair<std::string, std::string>> looked_through_;
};

}  // namespace holdfast::versioned
