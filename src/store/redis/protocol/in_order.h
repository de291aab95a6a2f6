// SPDX-License-Identifier: Apache-2.0
//
// Writes a script's arguments, and checks each against its position (request_words.h). It aborts if
// one is missing or out of order, because the script would read it as another.
#pragma once

#include <cstddef>
#include <cstdlib>

namespace holdfast::redis {

template <typename Writer>
class InOrder {
 public:
  InOrder(Writer* out, size_t first) : out_(out), next_(first) {}

  // Several parts make one argument.
  template <typename... Parts>
  InOrder& Put(size_t position, const Parts&... parts) {
    if (position != next_++) std::abort();
    out_->Arg(parts...);
    return *this;
  }

  void End(size_t end) const {
    if (next_ != end) std::abort();
  }

 private:
  Writer* const out_;
  size_t next_;
};

}  // namespace holdfast::redis
