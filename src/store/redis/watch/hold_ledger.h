// SPDX-License-Identifier: Apache-2.0
//
// Lets a watcher learn that a hold has expired, although Redis publishes no event for that. The
// ledger tracks the holds that this daemon knows from watch events and reads. When a hold's
// deadline has passed, the ledger asks for a read of its key, and reports the hold as lost if it is
// gone. The number of holds is bounded. It does no I/O: WatchFeed makes the reads.
#pragma once

#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "src/base/clock.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/store/redis/protocol/news_codec.h"

namespace holdfast::redis {

class HoldLedger {
 public:
  // Records an event. Returns, as lost, the holds that must have ended before it.
  std::vector<KeyNews> Hear(const HeardNews& heard, BootTime now);
  // The same for an event of another server, whose own ledger tracks the holds that it has granted.
  std::vector<KeyNews> HearFromElsewhere(const HeardNews& heard, BootTime now);

  // Records a read of the key. Holds that were due and are missing have ended, unless their event
  // is still on its way. Other missing holds may be newer than the report.
  void See(const KeyReport& report, BootTime now);

  struct Due {
    std::vector<KeyName> look_at;  // the keys to read; the results go to See()
    std::vector<KeyNews> lost;     // the losses to report
    bool gap = false;  // a hold has ended, and its event may be among those that were missed
  };
  // Returns at most `max` keys and `max` losses. NextDue() says when to call it again.
  Due TakeDue(BootTime now, size_t max);
  BootTime NextDue() const { return due_.empty() ? BootTime::Infinite() : due_.begin()->first; }

  // Events were missed. Each hold is read at once, and is not reported as lost if it is gone.
  void Doubt(BootTime now);

  bool full() const;
  // Forgets the holds of all other keys.
  void Retain(const std::function<bool(const KeyName&)>& wanted);
  void Clear();

 private:
  struct Entry {
    KeyNews lost;  // the event to report if it expires
    BootTime due;
    bool looked_for = false;  // a read of its key was requested
    bool gone = false;        // a read did not find it
    bool doubted = false;     // the event of its end may have been missed
  };

  void Add(KeyNews lost, BootTime due);
  void NoteEnded(const std::string& hold_id, BootTime now);
  void Move(const std::string& hold_id, Entry& entry, BootTime due);
  void Forget(const std::string& hold_id);

  LargeMap<std::string, Entry> holds_;
  LargeMap<KeyName, std::vector<std::string>> of_key_;
  absl::btree_set<std::pair<BootTime, std::string>> due_;
  // Holds that ended a moment ago. An earlier read may still return them.
  LargeSet<std::string> ended_;
  std::deque<std::pair<BootTime, std::string>> ended_at_;
};

}  // namespace holdfast::redis
