// SPDX-License-Identifier: Apache-2.0
//
// The wait queues of the lock table (lock_table.h), which these names call lines. Each key has one,
// which all daemons share, and which decides for which daemon a released key is reserved. An entry
// identifies its waiter by a Place: the daemon and a number.
//
// A daemon's entries are dropped once it has sent no heartbeat for limits::kDaemonSilence. If a
// daemon does not claim a key in time, its entries are skipped until its next heartbeat.
//
// Not thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"

namespace holdfast::table {

struct QueueEntry {
  Place place;
  BootTime since;
  friend bool operator==(const QueueEntry&, const QueueEntry&) = default;
};

// The wait queue of one key. It may be very long, with most entries from one daemon, so adding or
// removing an entry does not scan it.
class KeyLine {
 public:
  KeyLine() = default;
  KeyLine(KeyLine&&) noexcept = default;
  KeyLine& operator=(KeyLine&&) noexcept = default;

  bool empty() const { return order_.empty(); }
  // In queue order.
  const std::list<QueueEntry>& entries() const { return order_; }
  bool HasAny(const SharedText& daemon) const { return by_daemon_.contains(daemon); }

  // Inserts an entry in the order of `since`, unless it is already queued.
  void Enter(const Place& place, BootTime since);
  void Leave(const Place& place);
  void LeaveAll(const SharedText& daemon);
  void LeaveAllOf(const std::function<bool(const SharedText& daemon)>& which);
  // Removes a daemon's FIFO entries up to this number.
  void LeaveUpTo(const Place& last);

 private:
  using Order = std::list<QueueEntry>;
  using Numbers = absl::btree_map<uint64_t, Order::iterator>;

  void Erase(absl::flat_hash_map<SharedText, Numbers>::iterator daemon, Numbers::iterator from,
             Numbers::iterator to);

  Order order_;
  absl::flat_hash_map<SharedText, Numbers> by_daemon_;  // only daemons with entries
};

// The wait queues of all keys, and the heartbeats of their daemons.
class KeyLines {
 public:
  // A wait queue as plain data.
  using Line = std::vector<QueueEntry>;

  // Records a heartbeat.
  void Beat(const SharedText& daemon, BootTime now) { heartbeats_[daemon] = {now, false}; }
  // Skips the daemon's entries until its next heartbeat, because it did not claim a key.
  void PassOver(const SharedText& daemon) { heartbeats_[daemon].passed_over = true; }

  // These three do for the named key what KeyLine's methods do.
  void Enter(const KeyName& name, const Place& place, BootTime since);
  void Leave(const KeyName& name, const Place& place);
  void LeaveAll(const KeyName& name, const SharedText& daemon);
  // The waiter got the key. Also removes its daemon's FIFO entries with lower numbers, which that
  // daemon has forgotten.
  void Served(const KeyName& name, const Place& place);

  // The first waiter whose daemon is alive and not skipped; null if there is none.
  const QueueEntry* FirstEntry(const KeyName& name, BootTime now);
  const Place* First(const KeyName& name, BootTime now) {
    const QueueEntry* const first = FirstEntry(name, now);
    return first != nullptr ? &first->place : nullptr;
  }
  // The first `max` waiters whose daemons are alive.
  std::vector<Place> FirstWaiters(const KeyName& name, size_t max, BootTime now);
  bool HasAny(const KeyName& name, const SharedText& daemon) const;

  // For a store that keeps the queues in its records.
  Line LineOf(const KeyName& name) const;
  void Restore(const KeyName& name, const Line& line);
  bool IsPassedOver(const SharedText& daemon) const;

 private:
  struct Heartbeat {
    BootTime at;
    bool passed_over = false;
  };
  void DropDead(const KeyName& name, BootTime now);
  void Change(const KeyName& name, const std::function<void(KeyLine&)>& change);

  LargeMap<KeyName, KeyLine> lines_;  // none is empty
  absl::flat_hash_map<SharedText, Heartbeat> heartbeats_;
};

}  // namespace holdfast::table
