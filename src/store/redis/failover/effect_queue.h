// SPDX-License-Identifier: Apache-2.0
//
// Applies the effects of a state machine in the order in which the machine decided on them.
//
// Applying one can cause another event: a write may find its connection broken. That event's
// effects wait behind those that are already here, so an older decision never overrides a newer
// one.
#pragma once

#include <deque>
#include <functional>
#include <utility>
#include <vector>

namespace holdfast::redis {

template <typename Effect>
class EffectQueue {
 public:
  explicit EffectQueue(std::function<void(Effect&)> apply) : apply_(std::move(apply)) {}

  // Unless it is called from within `apply`, all effects have been applied when it returns.
  void Apply(std::vector<Effect> effects) {
    for (Effect& effect : effects) queue_.push_back(std::move(effect));
    if (std::exchange(applying_, true)) return;
    for (; !queue_.empty(); queue_.pop_front()) apply_(queue_.front());
    applying_ = false;
  }

 private:
  const std::function<void(Effect&)> apply_;
  std::deque<Effect> queue_;
  bool applying_ = false;
};

}  // namespace holdfast::redis
