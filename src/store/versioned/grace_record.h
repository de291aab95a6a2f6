// SPDX-License-Identifier: Apache-2.0
//
// The grace period after a versioned service has lost data, as when it was restored from a backup.
// A daemon that notices the loss writes a record, and every daemon that sees the record grants
// nothing for the time that it states. The first daemon whose time is over removes it for all.
//
// Everything happens on the loop's thread.
#pragma once

#include <functional>

#include "src/base/clock.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::versioned {

class GraceRecord {
 public:
  // Called when a grace period begins, which means that holds must be reclaimed, and when it ends.
  using OnChange = std::function<void()>;

  // The pointers outlive it.
  GraceRecord(RecordService* service, const Clock* clock, absl::Duration max_lease,
              OnChange on_change);

  // This daemon has seen the loss. Its grace period begins now; OnChange is not called.
  void NoteLoss();
  // On each new connection. Calls `done` once the record is known, unless the connection breaks.
  void Watch(std::function<void()> done);
  void Learn(const Snapshot& record);
  // Ends the grace period for all daemons.
  void End();
  // Ends it if it is over, and repeats a write that has failed. Call it at least once a second
  // while needs_timer().
  void OnTimer();

  bool needs_timer() const { return until_ != BootTime() || ending_; }
  // BootTime(): there is no grace period.
  BootTime until() const { return until_; }

 private:
  void Sync();

  RecordService& service_;
  const Clock& clock_;
  const absl::Duration max_lease_;
  const OnChange on_change_;
  Version version_;
  absl::Duration stated_;  // by the record
  BootTime until_;
  bool announcing_ = false;  // the record has yet to cover this daemon's loss
  bool ending_ = false;      // the record has yet to be removed
  bool writing_ = false;
};

}  // namespace holdfast::versioned
