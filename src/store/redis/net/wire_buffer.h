// SPDX-License-Identifier: Apache-2.0
//
// An append-only byte buffer that keeps its memory between uses.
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

  // Appends that many bytes for the caller to fill.
  char* Extend(size_t bytes) {
    if (room_.size() - size_ < bytes) Grow(bytes);
    char* const at = room_.data() + size_;
    size_ += bytes;
    return at;
  }

  // Appends texts and numbers, as absl::StrAppend does.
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
  size_t size_ = 0;  // bytes in use
};

}  // namespace holdfast::redis
