// SPDX-License-Identifier: Apache-2.0
//
// The engine's timers. A record has at most one of each kind, and keeps the time at which it fires
// in a `timer_at` field.
//
// Arming a timer only ever moves it earlier. If a deadline moves later, the timer fires early and
// its handler arms it again. Most deadlines move later many times, and this makes that free.
//
// Due timers are served round-robin among sessions, so that a session with very many of them does
// not delay the others.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

// OnTimer in engine.cc names the handler of each kind.
enum class TimerKind : uint8_t {
  kSession,
  kHold,
  kWaiter,
  kKey,
  kClaim,
  kDrain,
  kSet,
  kDeadlock,
  kSessionless,
  kHealth,
  kClose
};

struct Timer {
  TimerKind kind = TimerKind::kSession;
  LocalId id = 0;       // of the record; 0 if the kind has only one timer
  LocalId session = 0;  // for the round-robin; all timers without a session count as one
};

class Timers {
 public:
  // Makes the timer fire at `at` or earlier. `armed` is the record's `timer_at`, which is infinite
  // while the timer is not armed.
  void Arm(const Timer& timer, BootTime at, BootTime* armed);
  void Disarm(const Timer& timer, BootTime armed);
  // Removes one due timer. Its handler must reset the record's `timer_at`.
  std::optional<Timer> TakeDue(BootTime now);
  // In the past while a timer may be due.
  BootTime Next() const;
  // Whether more timers may have been due at the last TakeDue.
  bool is_behind() const { return !rotation_.empty(); }

 private:
  // There may be millions of entries, so the kind is packed into the id's low bits.
  static constexpr uint64_t kKinds = 16;
  using Entry = std::pair<BootTime, uint64_t>;
  static Entry EntryOf(const Timer& timer, BootTime at) {
    return {at, timer.id * kKinds + static_cast<uint64_t>(timer.kind)};
  }
  // The timers of one session.
  struct Lane {
    absl::btree_set<Entry> entries;
    bool is_due = false;  // it is in rotation_ instead of later_
  };

  // Moves the lane in later_ after a change. `before` is the former time of its first entry, or
  // infinite if it had none.
  void Reorder(LocalId session, Lane& lane, BootTime before);

  absl::flat_hash_map<LocalId, Lane> lanes_;
  std::deque<LocalId> rotation_;  // the sessions that have or had a due timer
  absl::btree_set<std::pair<BootTime, LocalId>> later_;  // the others, by their first timer
};

}  // namespace holdfast::engine
