// SPDX-License-Identifier: Apache-2.0
//
// Writes arguments in the order of their places (request_words.h), and ends the program where one
// is left out or comes too late: a script would take it for another.
#pragma once

#include <cstddef>
#include <cstdlib>

namespace holdfast::redis {

template <typename Writer>
class InPlace {
 public:
  InPlace(Writer* out, size_t first) : out_(out), next_(first) {}

  // Several parts make one argument.
  template <typename... Parts>
  InPlace& Put(size_t place, const Parts&... parts) {
    if (place != next_++) std::abort();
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
