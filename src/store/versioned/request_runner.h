// SPDX-License-Identifier: Apache-2.0
//
// Runs the requests of the versioned store (versioned_store.h), in batches for each key. It applies
// a batch to the cached state, writes the result with compare-and-swap, and starts over if another
// daemon has written first. No response is delivered before the service has accepted the write, or
// a read has confirmed the cached state. contention.h says when a write waits for other daemons.
#pragma once

#include <functional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "src/store/store.h"
#include "src/store/versioned/heartbeats.h"
#include "src/store/versioned/key_entries.h"
#include "src/store/versioned/pause_requests.h"

namespace holdfast::versioned {

// Passes responses and events to the store's listener.
class Notifier {
 public:
  // Before any other call.
  void set_listener(StoreListener* listener) { listener_ = listener; }

  void Respond(uint64_t id, decltype(StoreReply::result) result) {
    listener_->OnStoreReply({.id = id, .result = std::move(result)});
  }
  void Emit(StoreEvent event) { listener_->OnStoreEvent(std::move(event)); }
  void Wake(const KeyName& name, const std::string& daemon) {
    Emit({StoreEvent::Kind::kWake, name, {}, "", daemon});
  }

 private:
  StoreListener* listener_ = nullptr;
};

class RequestRunner {
 public:
  // The pointers outlive it. `wall_clock` may be null. The tags that identify stored times
  // (moments.h) count up from `first_tag`.
  RequestRunner(RecordService* service, KeyEntries* entries, Heartbeats* heartbeats,
                Notifier* notifier, const Clock* clock, const WallClock* wall_clock,
                uint64_t first_tag);

  // Starts a batch of the waiting requests, unless one is running.
  void Run(KeyEntry& entry);
  // Caches a state unless it is older than the known one, and reports other daemons' changes.
  void Learn(KeyEntry& entry, const Snapshot& now);
  // Has the service report the record's changes, unless it does so already.
  void WatchRecord(KeyEntry& entry);
  CodecTime CodecNow() const;

  // Call OnTimer then, for the delayed batches and wake-ups.
  BootTime next_timer() const {
    return timers_.empty() ? BootTime::Infinite() : timers_.begin()->first;
  }
  void OnTimer();
  // Fails the delayed requests, as the service has failed those in flight.
  void OnServiceDown(const StoreFailure& failure);

  // Returns the greatest revision that was seen so far, and starts again from `revision`.
  int64_t ExchangeRevision(int64_t revision) { return std::exchange(revision_, revision); }
  void set_grace_until(BootTime until) { grace_until_ = until; }
  RosterLimits& roster() { return roster_; }

  // A key's events are published while this daemon or another one watches it.
  bool IsWatched(const KeyName& name) const;
  bool IsWatchedHere(const KeyName& name) const;
  void set_watched_here(std::vector<WatchOp> watches) { watches_ = std::move(watches); }
  void set_watched_elsewhere(bool watched) { watched_elsewhere_ = watched; }

 private:
  // `fresh`: the state was read after the running requests arrived.
  void Try(KeyEntry& entry, bool fresh);
  void Apply(KeyEntry& entry, BootTime now);
  // A daemon that is too far away to claim the key in the usual time says so in the record.
  void AskForClaimTime(KeyEntry& entry) const;
  void WriteOrDelay(KeyEntry& entry, bool fresh);
  void Write(KeyEntry& entry);
  void OnPauseRequest(const KeyName& name, absl::Duration length);
  // Each new entry in the wait queue can make the holder's renewal conflict, which costs it a round
  // trip. On a slow service it has none to spare, so waiters queue with a later attempt.
  bool DefersQueueing(const KeyEntry& entry, BootTime now) const;
  // For a batch that changes nothing. Its responses are valid if the cached state is current.
  void Confirm(KeyEntry& entry, bool fresh);
  // Reads the record, and applies the batch again, unless it only needed that confirmation.
  void Read(KeyEntry& entry, bool confirms);
  void OnWritten(KeyEntry& entry, const Reply& reply);
  void OnConflict(KeyEntry& entry, const Snapshot& now);
  // An application's transaction blocks a new owner. Repeats the batch without one, so that its
  // releases and renewals still happen.
  void OnPinned(KeyEntry& entry);
  void NotifyOfChange(KeyEntry& entry, const KeyState& before);
  void WakeInTurn(KeyEntry& entry, const KeyState& before);
  void Deliver(KeyEntry& entry);
  void Refuse(KeyEntry& entry, const StoreFailure& failure);
  void NoteGranted(KeyEntry& entry);

  RecordService* const service_;
  KeyEntries& entries_;
  Heartbeats& heartbeats_;
  Notifier& notifier_;
  const Clock* const clock_;
  const WallClock* const wall_clock_;
  const std::function<uint64_t()> new_tag_;
  std::minstd_rand random_;
  PauseRequests pause_requests_;
  absl::btree_set<std::pair<BootTime, KeyName>> timers_;  // some may have nothing left to do
  std::vector<WatchOp> watches_;
  bool watched_elsewhere_ = false;
  absl::Duration write_time_;  // of the last write
  BootTime written_at_;
  uint64_t reads_ = 0;
  int64_t revision_ = 0;
  BootTime grace_until_;
  RosterLimits roster_;
};

}  // namespace holdfast::versioned
