// SPDX-License-Identifier: Apache-2.0
//
// Part of a record that few records have: where there is nothing to it, it takes the room of a
// pointer.
#pragma once

#include <memory>

namespace holdfast::engine {

template <typename Value>
class Rare {
 public:
  // As a new one, where there is none.
  const Value& operator*() const { return value_ == nullptr ? Nothing() : *value_; }
  const Value* operator->() const { return &**this; }

  Value& Make() {
    if (value_ == nullptr) value_ = std::make_unique<Value>();
    return *value_;
  }
  void Clear() { value_.reset(); }
  bool is_there() const { return value_ != nullptr; }

 private:
  static const Value& Nothing() {
    static const Value* const kNothing = new Value();
    return *kNothing;
  }

  std::unique_ptr<Value> value_;
};

}  // namespace holdfast::engine
