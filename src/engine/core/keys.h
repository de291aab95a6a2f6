// SPDX-License-Identifier: Apache-2.0
//
// The keys that are held or wanted here. Owns their records; a record stays where it is until
// Forget, which the scheduler alone calls, and only at the end of an input's work on a key.
#pragma once

#include <memory>

#include "src/base/large_map.h"
#include "src/base/names.h"
#include "src/engine/records/key.h"
#include "src/engine/support/id_map.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Keys {
  struct NameOf {
    static const KeyName& Of(const KeyName& name) { return name; }
    static const KeyName& Of(const std::unique_ptr<const Key>& key) { return key->name; }
  };

 public:
  using All = LargeIndex<std::unique_ptr<const Key>, NameOf>;
  using Busy = IdMap<const Key*, /*kKnowIds=*/true>;

  explicit Keys(Turn* turn) : turn_(*turn) {}

  // Made where there is none.
  const Key& Of(const KeyName& name);
  // Null: there is none.
  const Key* Find(const KeyName& name) const;
  // Null: there is no such busy one.
  const Key* Find(LocalId id) const;
  const All& all() const { return all_; }
  // Those with which more is going on than that they are held, as of the last input's end.
  const Busy& busy() const { return busy_; }

  // At the end of an input's work on it: it is found by its id, or nothing needs that.
  void NoteBusy(const Key& key);
  void NoteQuiet(const Key& key);
  void Forget(const Key& key);

 private:
  Turn& turn_;
  All all_;
  Busy busy_;
};

}  // namespace holdfast::engine
