// SPDX-License-Identifier: Apache-2.0
//
// Carries out the requests at a desk: applies them to the known state, writes the result with
// compare-and-swap, and starts over if somebody else has written first.
#pragma once

#include <utility>

#include <functional>

#include "src/store/versioned/daemon_signs.h"
#include "src/store/versioned/desks.h"
#include "src/store/versioned/outlet.h"

namespace holdfast::versioned {

class DeskWorker {
 public:
  // The pointers outlive it. `wall_clock` may be null. Tags count up from `first_tag`.
  DeskWorker(RecordService* service, Desks* desks, DaemonSigns* signs, Outlet* outlet,
             const Clock* clock, const WallClock* wall_clock, uint64_t first_tag);

  // Starts on the waiting requests, unless some are at work.
  void Work(Desk& desk);
  // Notes a state that is not older than the known one, and tells of what others did.
  void Learn(Desk& desk, const Snapshot& now);
  void WatchRecord(Desk& desk);
  CodecTime CodecNow() const;

  // Returns the greatest revision that was seen so far, and starts again from `revision`.
  int64_t ExchangeRevision(int64_t revision) { return std::exchange(revision_, revision); }
  void set_grace_until(BootTime until) { grace_until_ = until; }

  // A key's events are published while this daemon or another one watches it.
  bool IsWatched(const KeyName& name) const;
  bool IsWatchedHere(const KeyName& name) const;
  void set_watched_here(std::vector<WatchOp> watches) { watches_ = std::move(watches); }
  void set_watched_elsewhere(bool watched) { audience_ = watched; }

 private:
  // `fresh`: the state was read since the requests at work came.
  void Try(Desk& desk, bool fresh);
  void Write(Desk& desk);
  // Each new entry in the wait queue can make the holder's renewal conflict, which costs it a round
  // trip. On a slow service it has none to spare, so waiters queue with a later attempt.
  bool PutsOffQueueing(const Desk& desk, BootTime now) const;
  // Nothing changes by them: the answers hold where the record is as they were told.
  void Confirm(Desk& desk, bool fresh);
  void OnWritten(Desk& desk, const Reply& reply);
  // Repeats the step without a new owner, so that its releases and renewals still happen.
  void OnPinned(Desk& desk);
  void OnRead(Desk& desk, const Reply& reply);
  // The record is not as the requests at work were told: they are carried out anew.
  void OnOutdated(Desk& desk, const Snapshot& now);
  void TellOfChange(const Desk& desk, const KeyState& before);
  void Deliver(Desk& desk);
  void Refuse(Desk& desk, const StoreFailure& failure);
  void NoteGranted(Desk& desk);

  RecordService* const service_;
  Desks& desks_;
  DaemonSigns& signs_;
  Outlet& outlet_;
  const Clock* const clock_;
  const WallClock* const wall_clock_;
  const std::function<uint64_t()> new_tag_;
  std::vector<WatchOp> watches_;
  bool audience_ = false;
  absl::Duration write_time_;  // of the last write
  BootTime written_at_;
  uint64_t reads_ = 0;
  int64_t revision_ = 0;
  BootTime grace_until_;
};

}  // namespace holdfast::versioned
