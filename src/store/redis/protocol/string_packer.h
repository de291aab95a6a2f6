// SPDX-License-Identifier: Apache-2.0
//
// Packs values into one MessagePack string, which a Lua script unpacks with cmsgpack. One packed
// argument costs Redis much less than an argument for each value.
// A subset of https://github.com/msgpack/msgpack/blob/master/spec.md: nil, true, positive
// fixint, uint 64, str 8, str 32, fixmap.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "src/store/redis/net/wire_buffer.h"

namespace holdfast::redis {

class StringPacker {
 public:
  // Discards what was packed before.
  void Begin() { out_.Clear(); }

  void Arg(absl::string_view text) { PackText(text); }
  void Arg(int64_t number) {
    if (number >= 0 && number < 128) return AppendBigEndian(static_cast<char>(number), 0, 0);
    AppendBigEndian(number < 0 ? '\xd3' : '\xcf', static_cast<uint64_t>(number), 8);
  }
  // True, or nil.
  struct Boolean {
    bool is_set;
  };
  void Arg(Boolean boolean) { AppendBigEndian(boolean.is_set ? '\xc3' : '\xc0', 0, 0); }
  // One text, concatenated as by absl::StrCat.
  template <typename... Parts>
  requires(sizeof...(Parts) > 1) void Arg(const Parts&... parts) {
    PackText(static_cast<const absl::AlphaNum&>(parts)...);
  }

  // Packs that many nils.
  void Nothing(size_t values) { memset(out_.Extend(values), '\xc0', values); }

  // At most 15 pairs of a key and a value follow.
  void BeginMap(size_t entries) { AppendBigEndian(static_cast<char>(0x80 | entries), 0, 0); }

  // ReserveOffset() packs a number that Mark() sets to the offset of what is packed after that
  // call. It must be the first value.
  static constexpr size_t kOffsetBytes = 9;
  void ReserveOffset() { AppendBigEndian('\xcf', 0, 8); }
  void Mark() {
    const size_t offset = out_.bytes().size();
    char* const first = out_.Extend(0) - offset;
    for (int i = 1; i <= 8; ++i) first[i] = static_cast<char>(uint64_t{offset} >> (8 * (8 - i)));
  }

  // Valid until the next Begin().
  absl::string_view Packed() const { return out_.bytes(); }

 private:
  template <typename... Parts>
  void PackText(const Parts&... parts) {
    const size_t size = (size_t{0} + ... + parts.size());
    if (size < 256) {
      AppendBigEndian('\xd9', size, 1);
    } else {
      AppendBigEndian('\xdb', size, 4);
    }
    out_.Append(parts...);
  }

  void AppendBigEndian(char kind, uint64_t n, int bytes) {
    char* to = out_.Extend(1 + static_cast<size_t>(bytes));
    *to = kind;
    for (int shift = 8 * (bytes - 1); shift >= 0; shift -= 8) *++to = static_cast<char>(n >> shift);
  }

  WireBuffer out_;
};

}  // namespace holdfast::redis
