// SPDX-License-Identifier: Apache-2.0
//
// The lines of keys: who stands where, and which daemons live. The places of a
// daemon that was not heard of for kDaemonSilence are dropped when it would be
// their turn; those of one that did not claim a key in time are passed over
// until it is heard again.
//
// Threading: none.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/store/table/key_line.h"

namespace holdfast::table {

class KeyLines {
 public:
  // As whoever keeps them elsewhere has it.
  using Standing = table::Standing;
  using Line = std::vector<Standing>;

  // The daemon lives.
  void Beat(const SharedText& daemon, BootTime now) { heard_[daemon] = {now, false}; }
  // It did not claim a key. That is no sign of life.
  void PassOver(const SharedText& daemon) { heard_[daemon].passed_over = true; }

  // Stands behind those who came before `since`, unless it stands there already.
  void Enter(const KeyName& name, const Place& place, BootTime since);
  void Leave(const KeyName& name, const Place& place);
  void LeaveAll(const KeyName& name, const SharedText& daemon);
  // A waiter of that place was served. A FIFO daemon's lower numbers are places that it has
  // forgotten.
  void Served(const KeyName& name, const Place& place);

  // The first place whose turn it can be; null: none.
  const Place* First(const KeyName& name, BootTime now);
  // The first `max` of those whose daemons live.
  std::vector<Place> FirstOnes(const KeyName& name, size_t max, BootTime now);
  bool HasAny(const KeyName& name, const SharedText& daemon) const;

  // How many keys have a line.
  size_t size() const { return lines_.size(); }

  // For whoever keeps the lines elsewhere.
  Line LineOf(const KeyName& name) const;
  void Restore(const KeyName& name, const Line& line);
  bool IsPassedOver(const SharedText& daemon) const;

 private:
  struct Heard {
    BootTime at;
    bool passed_over = false;
  };
  void DropDead(const KeyName& name, BootTime now);
  void Change(const KeyName& name, const std::function<void(KeyLine&)>& change);

  LargeMap<KeyName, KeyLine> lines_;  // none is empty
  absl::flat_hash_map<SharedText, Heard> heard_;
};

}  // namespace holdfast::table
