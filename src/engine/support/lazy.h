// SPDX-License-Identifier: Apache-2.0
//
// An optional part of a record. It is allocated on the first write, and until then costs one
// pointer and reads as a default value. This keeps the records small when there are a million of
// them.
#pragma once

#include <memory>

namespace holdfast::engine {

template <typename Value>
class Lazy {
 public:
  const Value& operator*() const { return value_ == nullptr ? Default() : *value_; }
  const Value* operator->() const { return &**this; }
  // A reference from an earlier read may be to the default value, and then misses this write.
  Value& Mutable() {
    if (value_ == nullptr) value_ = std::make_unique<Value>();
    return *value_;
  }
  void Clear() { value_.reset(); }
  bool has_value() const { return value_ != nullptr; }

 private:
  static const Value& Default() {
    static const Value* const kDefault = new Value();
    return *kDefault;
  }

  std::unique_ptr<Value> value_;
};

}  // namespace holdfast::engine
