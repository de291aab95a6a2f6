// SPDX-License-Identifier: Apache-2.0
//
// Who may change what. A record is const for everybody but the part that owns it. What another part
// keeps in it, because that is where it is looked for, is an Owned of that part:
//
//   struct Key { Owned<KeySteps, Steps> steps; ... };
//   key.steps()->list.size();      // everybody
//   key.steps().mine().list...     // Steps only: elsewhere it does not compile
#pragma once

#include <utility>

#include "src/engine/support/rare.h"

namespace holdfast::engine {

template <typename Value, typename Part>
class Owned {
 public:
  const Value& operator*() const { return value_; }
  const Value* operator->() const { return &value_; }

 private:
  friend Part;
  Value& mine() const { return value_; }

  mutable Value value_ = {};
};

// The same of a part's share in what few records have: Shares of one Rare lie together. It begins
// when somebody changes one of them; who has looked before that has seen nothing.
template <typename Part, auto kShare>
class Share;
template <typename Part, typename All, typename Value, Value All::*kShare>
class Share<Part, kShare> {
 public:
  explicit Share(Rare<All>* all) : all_(*all) {}
  const Value& operator*() const { return (*std::as_const(all_)).*kShare; }
  const Value* operator->() const { return &**this; }

 private:
  friend Part;
  Value& mine() const { return all_.Make().*kShare; }

  Rare<All>& all_;
};

}  // namespace holdfast::engine
