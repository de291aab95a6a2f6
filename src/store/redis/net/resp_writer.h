// SPDX-License-Identifier: Apache-2.0
//
// Writes Redis commands in RESP, the wire format, into a reused buffer.
#pragma once

#include <cstdint>
#include <initializer_list>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "src/store/redis/net/wire_buffer.h"

namespace holdfast::redis {

class RespWriter {
 public:
  // Starts a command of `args` arguments, including its name. Discards the previous command.
  void Begin(size_t args) {
    out_.Clear();
    Header('*', args);
  }

  void Arg(absl::string_view text) { Text(text); }

  void Arg(int64_t number) {
    char digits[absl::numbers_internal::kFastToBufferSize];
    const char* end = absl::numbers_internal::FastIntToBuffer(number, digits);
    Text(absl::string_view(digits, static_cast<size_t>(end - digits)));
  }

  // One argument, concatenated as by absl::StrCat.
  template <typename... Parts>
  requires(sizeof...(Parts) > 1) void Arg(const Parts&... parts) {
    Text(static_cast<const absl::AlphaNum&>(parts)...);
  }

  // The command, valid until the next Begin().
  absl::string_view wire() const { return out_.bytes(); }

  // A whole command at once.
  absl::string_view Command(absl::Span<const absl::string_view> args) {
    Begin(args.size());
    for (absl::string_view arg : args) Arg(arg);
    return wire();
  }

 private:
  template <typename... Parts>
  void Text(const Parts&... parts) {
    Header('$', (size_t{0} + ... + parts.size()));
    out_.Append(parts..., absl::string_view("\r\n", 2));
  }

  void Header(char kind, size_t number) {
    char header[absl::numbers_internal::kFastToBufferSize + 3];
    header[0] = kind;
    char* end = header + 1;
    if (number < 10) {
      *end++ = static_cast<char>('0' + number);
    } else {
      end = absl::numbers_internal::FastIntToBuffer(static_cast<uint64_t>(number), end);
    }
    *end++ = '\r';
    *end++ = '\n';
    out_.Append(absl::string_view(header, static_cast<size_t>(end - header)));
  }

  WireBuffer out_;
};

}  // namespace holdfast::redis
