// SPDX-License-Identifier: Apache-2.0
//
// After a loss of data: tells the store when all that was held then, and that anybody may still
// rely on, stands there again or is over (ReclaimedOp).
#pragma once

#include <cstdint>
#include <deque>

#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Reclaims {
 public:
  Reclaims(const Turn* turn, Outbox* outbox, const Holds* holds)
      : turn_(*turn), outbox_(*outbox), holds_(*holds) {}

  void Begin();
  // It was held when the data was lost.
  void Expect(const Hold& hold) { expected_.push_back(hold.id); }
  // That were all.
  void EndOfList() { state_ = State::kWaits; }
  bool is_listing() const { return state_ == State::kLists; }

  // With each input.
  void Check();

 private:
  enum class State { kIdle, kLists, kWaits };

  bool IsSettled(LocalId hold) const;

  const Turn& turn_;
  Outbox& outbox_;
  const Holds& holds_;
  State state_ = State::kIdle;
  std::deque<LocalId> expected_;
  uint64_t forgets_ = 0;
};

}  // namespace holdfast::engine
