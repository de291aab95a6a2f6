// SPDX-License-Identifier: Apache-2.0
//
// Work that is too much for one input: it is done a few steps at a time, and other clients' inputs
// come in between. From the moment a chore is begun its outcome counts: Sessions::IsOver
// says so of the records that it has not come to yet. Owns the chores; whose steps they are
// the engine knows.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

// Ids of records, given out from the oldest on. Made in linear time.
class OldestFirst {
 public:
  OldestFirst() = default;
  template <typename Records>
  explicit OldestFirst(const Records& records) {
    ids_.reserve(records.size());
    for (const auto& [id, record] : records) ids_.push_back(id);
    std::make_heap(ids_.begin(), ids_.end(), std::greater<>());
  }
  bool empty() const { return ids_.empty(); }
  // Of what may be gone by now. Not empty.
  LocalId Take() {
    std::pop_heap(ids_.begin(), ids_.end(), std::greater<>());
    const LocalId id = ids_.back();
    ids_.pop_back();
    return id;
  }

 private:
  std::vector<LocalId> ids_;
};

struct Chore {
  enum class Kind {
    kEndSession,    // fails what it waits for, gives back what it holds, forgets it
    kCloseSession,  // fails what it waits for, says `lost` of what it holds, answers the operator
    kResumed,       // takes back what its client does not know of
    kWakeKeys,      // whoever is first in a line tries
    kStoreUp,       // the same, of blocked keys too; renewals begin again
    kReclaim,       // has all that is held renewed
    kStoreDown,     // fails those who do not wait
    kDrain,         // tells the sessions, fails whoever waited when it began
    kDrainHolds,    // says `lost` of all that is held
    kReportHealth,  // tells the sessions that the store has gone or come
    kRevoke,        // ends what a new policy does not allow
  };
  // The records that it is going through, if it goes through several sorts.
  enum class Phase { kSessions, kSets, kWaiters, kKeys, kHolds };

  Kind kind = Kind::kEndSession;
  LocalId session =
      0;  // kEndSession, kCloseSession, kResumed; kDrain, kDrainHolds: the last one told
  Caller caller = {};  // kCloseSession
  uint32_t holds = 0;
  BootTime over = {};
  absl::Duration limit = {};  // kDrain, as it was asked for
  Phase phase = Phase::kSessions;
  bool listed = false;    // `left` is this phase's
  OldestFirst left = {};  // not looked at yet
  LocalId next = 0;       // kCloseSession, kResumed: the first record that was not looked at

  // Begins the next phase. Returns true, because the chore is not done.
  bool Enter(Phase next_phase) {
    phase = next_phase;
    next = 0;
    return true;
  }

  // The next of the records that were there when this phase began, which may be gone by now; false:
  // that was all.
  template <typename Records>
  bool TakeNext(const Records& records, LocalId* id) {
    if (!listed) left = OldestFirst(records);
    listed = !left.empty();
    if (listed) *id = left.Take();
    return listed;
  }
};

class Chores {
 public:
  // Of those without a session the newest stands for all.
  void Begin(Chore chore) {
    if (chore.session == 0) {
      std::erase_if(chores_, [&](const Chore& other) { return other.kind == chore.kind; });
    }
    chores_.push_back(std::move(chore));
  }
  bool empty() const { return chores_.empty(); }
  // The one whose turn it is; not empty. Whoever works on it may begin others, and gives it back
  // where it is unfinished.
  Chore Take() {
    Chore chore = std::move(chores_.front());
    chores_.pop_front();
    return chore;
  }
  void GiveBack(Chore chore) { chores_.push_back(std::move(chore)); }
  bool Has(Chore::Kind kind) const {
    return std::any_of(chores_.begin(), chores_.end(),
                       [kind](const Chore& chore) { return chore.kind == kind; });
  }
  // Whether the first in each line will be woken by one of them.
  bool WillWakeAll() const {
    return std::any_of(chores_.begin(), chores_.end(), [](const Chore& chore) {
      return chore.kind == Chore::Kind::kWakeKeys || chore.kind == Chore::Kind::kStoreUp;
    });
  }

 private:
  std::deque<Chore> chores_;
};

}  // namespace holdfast::engine
