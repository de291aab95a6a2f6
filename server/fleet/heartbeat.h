// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "server/fleet/fleet_context.h"
#include "src/store/beat_timer.h"

namespace holdfast::server {

// Keeps this daemon's entry in the directory up to date: every 2 s while it has holds or waiters,
// and every 5 s otherwise.
class Heartbeat {
 public:
  // `self` has the fields that never change.
  Heartbeat(const FleetContext* context, v1::DaemonInfo self);

  // Called in each turn.
  void Poll(const engine::EngineStatus& status) {
    if (status.holds + status.waiters > 0 && !std::exchange(active_, true) && idle_) BeatSoon();
    if (status.draining != std::exchange(draining_, status.draining)) BeatSoon();
  }
  void BeatSoon();
  void set_admin_address(const std::string& address);
  // Writes the last heartbeat, which says that the daemon has stopped.
  void SignOff(Directory::OnDone done);

  // This daemon as it is now.
  v1::DaemonInfo Describe() const;

 private:
  void Beat();
  void Write(v1::DaemonInfo info, absl::Duration interval, Directory::OnDone done);
  void OnWritten(const absl::Status& status);

  const FleetContext& context_;
  const BootTime started_;
  v1::DaemonInfo self_;
  BeatTimer timer_;
  bool active_ = false;  // it has had a hold or a waiter since the last heartbeat
  bool idle_ = true;     // the last heartbeat announced the long interval
  bool draining_ = false;
  bool writing_ = false;
  bool stopped_ = false;
  int refusals_ = 0;  // in a row
};

}  // namespace holdfast::server
