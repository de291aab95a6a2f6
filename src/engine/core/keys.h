// SPDX-License-Identifier: Apache-2.0
//
// The table of the keys that are held or wanted at this daemon.
//
// A record keeps its address until Forget. Only the scheduler calls that, when it settles the key,
// which means that it acts on the key's changes at the end of an input. So other parts can use a
// Key& for the whole of a call.
//
// A key is quiet if it is only held, and busy if anything else is going on, such as a wait or a
// store request. Most keys are quiet, so only the busy ones are indexed by id.
#pragma once

#include <memory>

#include "src/base/large_map.h"
#include "src/base/names.h"
#include "src/engine/records/key.h"
#include "src/engine/support/environment.h"
#include "src/engine/support/id_map.h"

namespace holdfast::engine {

class Keys {
  struct NameOf {
    static const KeyName& Of(const KeyName& name) { return name; }
    static const KeyName& Of(const std::unique_ptr<Key>& key) { return key->name; }
  };

 public:
  using All = LargeIndex<std::unique_ptr<Key>, NameOf>;
  using Busy = IdMap<Key*, /*kKnowIds=*/true>;

  explicit Keys(Environment* env) : env_(*env) {}

  Key& FindOrAdd(const KeyName& name);
  // Null if there is no record.
  Key* Find(const KeyName& name) const;
  // Only busy keys are found by id. Null for any other.
  Key* Find(LocalId id) const;

  const All& all() const { return all_; }
  // The keys that were not quiet (Key::is_quiet) when they were last settled.
  const Busy& busy() const { return busy_; }

  // The scheduler calls one of these when it has settled the key.
  void NoteBusy(Key& key);
  void NoteQuiet(Key& key);
  void Forget(Key& key);

 private:
  Environment& env_;
  All all_;
  Busy busy_;
};

}  // namespace holdfast::engine
