// SPDX-License-Identifier: Apache-2.0
//
// The versioned store's cache of keys (versioned_store.h). An entry has the last known state of one
// key and the requests for it, so that a request usually needs one write and no read. One batch of
// requests runs at a time (request_runner.h), and the others wait behind it.
//
// An idle entry stays while the key is held through this daemon, waited for or watched. Otherwise
// it stays until the record expires, so that a later request does not count the same leases from
// the start; at most limits::kTrackedHolds entries stay for that reason.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "src/base/clock.h"
#include "src/base/large_map.h"
#include "src/base/limits.h"
#include "src/base/names.h"
#include "src/store/versioned/batch.h"
#include "src/store/versioned/contention.h"
#include "src/store/versioned/record_service.h"
#include "src/store/versioned/state_codec.h"

namespace holdfast::versioned {

struct KeyEntry {
  KeyName name;

  // From the latest response or change notification. A new entry assumes that there is no record.
  Version version;
  int64_t as_of = 0;  // Snapshot::as_of of `version`
  KeyState state;
  Moments moments;          // what this daemon knows about the times in `state` (moments.h)
  bool wrong_type = false;  // the record is not a lock that this release can read

  std::deque<QueuedRequest> waiting;
  std::vector<QueuedRequest> running;  // empty: idle, or delayed (contention.h)
  Version based_on;                    // the version to which the running batch was applied
  BatchResult result;                  // of that batch; not valid until the service confirms it
  Moments result_moments;
  Contention contention;
  absl::Duration lease_lag = {};       // the longest delay of a batch since `granted` was empty
  absl::Duration pause_to_write = {};  // another daemon has asked for it
  bool result_pauses = false;          // `result` begins that pause
  uint64_t versions_seen = 0;
  uint64_t read = 0;        // the id of the read that will confirm the result; 0: none
  bool one_by_one = false;  // the whole batch made the record too large, so requests run singly
  // The service has refused a new owner, because an application's transaction pins the key.
  bool pinned = false;
  // When a waiter tries a pinned key again. It doubles until the key has a new owner.
  absl::Duration pinned_retry = {};

  bool cached = false;              // kept only for `moments`
  bool subscribed = false;          // the engine has waiters for the key
  bool watched = false;             // the service reports changes of the record
  bool tracked = false;             // a client watches the key, so expiries must be reported
  std::vector<SharedText> granted;  // the live holds that were granted through this daemon

  // When to wake the waiters although it is other daemons' turn, because those may be dead.
  BootTime wake_at = BootTime::Infinite();

  // When to drop expired holds, or to forget the entry.
  BootTime alarm = BootTime::Infinite();

  bool idle() const { return running.empty() && waiting.empty(); }
};

// Owns the entries and their alarms.
class KeyEntries {
 public:
  // Both outlive it.
  KeyEntries(RecordService* service, const Clock* clock) : service_(service), clock_(clock) {}

  KeyEntry& FindOrAdd(const KeyName& name);
  // Null if there is none.
  KeyEntry* Find(const KeyName& name) const;
  // Sets the alarm of an idle entry that is still needed, and forgets any other.
  void KeepOrForget(KeyEntry& entry);
  void Forget(KeyEntry& entry);

  void SetAlarm(KeyEntry& entry, BootTime at);
  BootTime next_alarm() const {
    return alarms_.empty() ? BootTime::Infinite() : alarms_.begin()->first;
  }
  // Returns the entry with the earliest alarm and clears that alarm; null if none is due.
  KeyEntry* PopDue(BootTime now);

  // Watches track the holds of up to limits::kTrackedHolds keys until they end.
  bool can_track_more() const { return tracked_ < limits::kTrackedHolds; }
  void Track(KeyEntry& entry);
  void StopTracking(const std::vector<WatchOp>& except = {});
  void OnServiceDown();
  // Call it while the service is down. A revision may now identify another state than before.
  void OnDataLost();

 private:
  RecordService* const service_;
  const Clock* const clock_;
  LargeMap<KeyName, std::unique_ptr<KeyEntry>> entries_;
  absl::btree_set<std::pair<BootTime, KeyName>> alarms_;
  size_t cached_ = 0;
  size_t tracked_ = 0;
};

}  // namespace holdfast::versioned
