// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/reclaims.h"

namespace holdfast::engine {

void Reclaims::Begin() {
  ++forgets_;
  state_ = State::kLists;
  expected_.clear();
}

bool Reclaims::IsSettled(LocalId id) const {
  const Hold* hold = holds_.Find(id);
  return hold == nullptr || hold->seen_in == turn_.store_life || turn_.now >= hold->lease_end;
}

void Reclaims::Check() {
  if (state_ != State::kWaits) return;
  while (!expected_.empty() && IsSettled(expected_.front())) expected_.pop_front();
  if (!expected_.empty()) return;
  state_ = State::kIdle;
  outbox_.Tell(
      ReclaimedOp{forgets_, std::max(turn_.abandoned_until - turn_.now, absl::ZeroDuration())});
}

}  // namespace holdfast::engine
