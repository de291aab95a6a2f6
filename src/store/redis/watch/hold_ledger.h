// SPDX-License-Identifier: Apache-2.0
//
// When Redis expires a lock nobody is told. So whoever watches keeps in mind which holds there are,
// from what it heard and saw, and looks at the key when one should be over. Pure: no connection.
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
  // What follows from it: holds that must have ended before, as lost.
  std::vector<KeyNews> Hear(const HeardNews& heard, BootTime now);
  // The same of news from another server, which looks after what it has granted itself.
  std::vector<KeyNews> HearFromElsewhere(const HeardNews& heard, BootTime now);

  // Somebody looked at the key. Its holds that were due and are not there are over, unless there is
  // news of them on its way. The others may be newer than the report.
  void See(const KeyReport& report, BootTime now);

  struct Due {
    std::vector<KeyName> look_at;
    std::vector<KeyNews> lost;
    bool gap = false;  // a hold has ended, and its event may be among those that were missed
  };
  // At most so many of each; NextDue() says when to come again.
  Due TakeDue(BootTime now, size_t max);
  BootTime NextDue() const { return due_.empty() ? BootTime::Infinite() : due_.begin()->first; }

  // Events were missed. Each hold is looked for at once, and is not reported as lost if it is gone.
  void Doubt(BootTime now);

  bool full() const;
  // Forgets the holds of all other keys.
  void Retain(const std::function<bool(const KeyName&)>& wanted);
  void Clear();

 private:
  struct Entry {
    KeyNews lost;  // what is to be told of it
    BootTime due;
    bool looked_for = false;
    bool gone = false;  // it was looked for in vain
    bool doubted = false;
  };

  void Add(KeyNews lost, BootTime due);
  void NoteEnded(const std::string& hold_id, BootTime now);
  void Move(const std::string& hold_id, Entry& entry, BootTime due);
  void Forget(const std::string& hold_id);

  LargeMap<std::string, Entry> holds_;
  LargeMap<KeyName, std::vector<std::string>> of_key_;
  absl::btree_set<std::pair<BootTime, std::string>> due_;
  // That ended a moment ago: the answer to a look of before may still show them.
  LargeSet<std::string> ended_;
  std::deque<std::pair<BootTime, std::string>> ended_at_;
};

}  // namespace holdfast::redis
