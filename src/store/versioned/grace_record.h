// SPDX-License-Identifier: Apache-2.0
//
// Runs the grace period after etcd, ZooKeeper or PostgreSQL has lost data, as when it was restored
// from a backup. A daemon that notices the loss writes the grace record, even if the backup had
// one. Every daemon that sees that record grants nothing for the time that it states, so that the
// lost locks can expire. The first daemon whose time is over removes it for all.
//
// If every daemon lived for less than that time, the grace period would never end. So a second
// record, the start record, is written once the grace period is known, and again by each daemon
// that notices a loss. A daemon that comes later counts from the age of that record. Releases up to
// 0.3.0 ignore it, and wait for longer.
//
// Everything happens on the loop's thread.
#pragma once

#include <functional>
#include <optional>

#include "src/base/clock.h"
#include "src/store/versioned/record_service.h"

namespace holdfast::versioned {

class GraceRecord {
 public:
  // Called when a grace period begins, which means that holds must be reclaimed, when its end
  // moves, and when it ends.
  using OnChange = std::function<void()>;

  // The pointers outlive it. `wall_clock` may be null.
  GraceRecord(RecordService* service, const Clock* clock, const WallClock* wall_clock,
              absl::Duration max_lease, OnChange on_change);

  // This daemon has seen the loss. Its grace period begins now; OnChange is not called.
  void NoteLoss();
  // On each new connection. Calls `done` once the record is known, unless the connection breaks.
  void Watch(std::function<void()> done);
  // Call it for the grace record and for the start record.
  void OnRecordChanged(const KeyName& name, const Snapshot& record);
  // Ends the grace period for all daemons.
  void End();
  // Ends it if it is over, and repeats a write that has failed. Call it at least once a second
  // while needs_timer().
  void OnTimer();

  bool needs_timer() const { return until_ != BootTime() || ending_; }
  // BootTime(): there is no grace period.
  BootTime until() const { return until_; }

 private:
  void Learn(const Snapshot& record);
  void LearnStart(const Snapshot& record);
  // Calls `done` once the start record is known or cannot be read, unless the connection breaks.
  void WatchStart(const std::function<void()>& done);
  void UpdateEnd();
  // Writes or removes the grace record, if that is due. SyncStart() does so for the start record.
  void Sync();
  void SyncStart();
  int64_t UnixMillis() const { return wall_clock_ != nullptr ? wall_clock_->UnixMillis() : 0; }

  RecordService& service_;
  const Clock& clock_;
  const WallClock* const wall_clock_;
  const absl::Duration max_lease_;
  const OnChange on_change_;
  Version version_;        // of the grace record
  int64_t as_of_ = 0;      // Snapshot::as_of of `version_`
  absl::Duration stated_;  // the length that the record states
  BootTime until_;
  BootTime latest_end_;      // counted from when this daemon saw the record or the loss
  BootTime earliest_end_;    // counted from the loss that this daemon has seen
  bool announcing_ = false;  // the record has yet to be written after this daemon's loss
  bool has_read_since_loss_ = false;
  bool ending_ = false;  // the record has yet to be removed
  bool writing_ = false;

  struct Start {
    Version version;
    int64_t of_revision = 0;  // of the grace record
    BootTime written_by;      // the start record was written no later than this
  };
  std::optional<Start> start_;  // unset: unknown
  bool watching_start_ = false;
  bool restarting_ = false;  // the start record has yet to cover this daemon's loss
  bool writing_start_ = false;
};

}  // namespace holdfast::versioned
