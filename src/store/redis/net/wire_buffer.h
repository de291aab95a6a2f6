// SPDX-License-Identifier: Apache-2.0
//
// Bytes that are put together piece by piece, in memory that is used again and again.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace holdfast::redis {

class WireBuffer {
 public:
  void Clear() { size_ = 0; }

  // So many more at the end, for the caller to write.
  char* Extend(size_t bytes) {
    if (room_.size() - size_ < bytes) Grow(bytes);
    char* const at = room_.data() + size_;
    size_ += bytes;
    return at;
  }

  // Texts and numbers, one after the other, as absl::StrCat puts them together.
  template <typename... Parts>
  void Append(const Parts&... parts) {
    char* at = Extend((size_t{0} + ... + parts.size()));
    ((at = Copy(parts, at)), ...);
  }

  absl::string_view bytes() const { return {room_.data(), size_}; }

 private:
  // Rare, and would keep Extend from being inlined.
  [[gnu::noinline]] void Grow(size_t bytes) {
    room_.resize(std::max(size_ + bytes, 2 * room_.size()));
  }

  template <typename Part>
  static char* Copy(const Part& part, char* to) {
    if (part.size() > 0) memcpy(to, part.data(), part.size());
    return to + part.size();
  }

  std::string room_;
  size_t size_ = 0;  // of what counts
};

}  // namespace holdfast::redis
