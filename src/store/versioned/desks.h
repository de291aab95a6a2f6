// SPDX-License-Identifier: Apache-2.0
//
// Owns the desks: which keys this daemon remembers, for how long, and when each needs attention.
#pragma once

#include <memory>
#include <utility>

#include "absl/container/btree_set.h"
#include "src/base/large_map.h"
#include "src/base/limits.h"
#include "src/store/versioned/desk.h"

namespace holdfast::versioned {

class Desks {
 public:
  // Both outlive it.
  Desks(RecordService* service, const Clock* clock) : service_(service), clock_(clock) {}

  // Creates the desk if there is none.
  Desk& DeskOf(const KeyName& name);
  // Null if there is none.
  Desk* Find(const KeyName& name) const;
  // An idle desk is kept if somebody needs it, and forgotten otherwise.
  void PutAside(Desk& desk);
  void Forget(Desk& desk);

  void SetAlarm(Desk& desk, BootTime at);
  BootTime next_alarm() const {
    return alarms_.empty() ? BootTime::Infinite() : alarms_.begin()->first;
  }
  // The desk with the earliest alarm, which is cleared; null if none is due.
  Desk* TakeDue(BootTime now);

  // A watch follows the holds of up to limits::kTrackedHolds keys until they end.
  bool can_look_after_more() const { return looked_after_ < limits::kTrackedHolds; }
  void LookAfter(Desk& desk);
  void StopLookingAfter(const std::vector<WatchOp>& except = {});
  void OnServiceDown();
  // While the service is down. A revision may now name another state than it did.
  void OnDataLost();

 private:
  RecordService* const service_;
  const Clock* const clock_;
  LargeMap<KeyName, std::unique_ptr<Desk>> desks_;
  absl::btree_set<std::pair<BootTime, KeyName>> alarms_;
  size_t remembered_ = 0;
  size_t looked_after_ = 0;
};

}  // namespace holdfast::versioned
