// SPDX-License-Identifier: Apache-2.0
//
// The engine's timers: one for each record that has to be looked at in time. A record notes when
// its own goes off. A limit that moves back leaves it where it is: who is looked at too early arms
// it again, so that what happens to most limits costs nothing. It is gone with its record, so there
// are never more than records.
//
// What is due is served by turns, one timer of each session after the other: whoever has very many
// that go off together does not make the others' late.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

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
  LocalId id = 0;       // 0 where there is one of the kind
  LocalId session = 0;  // whose turn it is with; 0: that of all who have none
};

class Timers {
 public:
  // It goes off at `at` at the latest. `armed` is the record's note, infinite before the first.
  void Arm(const Timer& timer, BootTime at, BootTime* armed);
  void Disarm(const Timer& timer, BootTime armed);
  // One that is due, taken off. Its record has to note that.
  std::optional<Timer> TakeDue(BootTime now);
  // In the past while something is due, or may be.
  BootTime Next() const;
  // The last TakeDue was not the end of what was due.
  bool is_behind() const { return !turns_.empty(); }

 private:
  // There may be millions: the kind is in the id's last digit.
  static constexpr uint64_t kKinds = 16;
  using Entry = std::pair<BootTime, uint64_t>;
  static Entry EntryOf(const Timer& timer, BootTime at) {
    return {at, timer.id * kKinds + static_cast<uint64_t>(timer.kind)};
  }
  struct Lane {
    absl::btree_set<Entry> entries;
    bool has_turns = false;  // it is in turns_, else in later_
  };

  // Where the lane belongs by its first entry, which was `before`; infinite: it had none.
  void Place(LocalId session, Lane& lane, BootTime before);

  absl::flat_hash_map<LocalId, Lane> lanes_;  // none is empty
  std::deque<LocalId> turns_;                 // something of theirs is, or was, due
  absl::btree_set<std::pair<BootTime, LocalId>> later_;
};

}  // namespace holdfast::engine
