// SPDX-License-Identifier: Apache-2.0
#include "src/base/terminal_text.h"

#include <cstdint>

#include "absl/strings/str_cat.h"

namespace holdfast {
namespace {

struct Utf8Character {
  uint32_t code = 0;
  size_t bytes = 1;
};

// Decodes only characters of two or three bytes. Anything else is one byte with the code 0.
Utf8Character FirstCharacter(absl::string_view text) {
  const auto byte = [text](size_t i) -> uint32_t {
    return i < text.size() ? static_cast<unsigned char>(text[i]) : 0;
  };
  const auto continues = [byte](size_t i) { return (byte(i) & 0xC0) == 0x80; };
  if ((byte(0) & 0xE0) == 0xC0 && continues(1)) {
    return {(byte(0) & 0x1F) << 6 | (byte(1) & 0x3F), 2};
  }
  if ((byte(0) & 0xF0) == 0xE0 && continues(1) && continues(2)) {
    return {(byte(0) & 0x0F) << 12 | (byte(1) & 0x3F) << 6 | (byte(2) & 0x3F), 3};
  }
  return {};
}

bool IsUnicodeControl(uint32_t code) {
  return (code >= 0x80 && code <= 0x9F) || code == 0x61C || code == 0x200E || code == 0x200F ||
         (code >= 0x2028 && code <= 0x202E) || (code >= 0x2066 && code <= 0x2069);
}

}  // namespace

std::string EscapeUnicodeControls(absl::string_view text) {
  std::string escaped;
  escaped.reserve(text.size());
  while (!text.empty()) {
    const Utf8Character first = FirstCharacter(text);
    if (IsUnicodeControl(first.code)) {
      absl::StrAppend(&escaped, "\\u", absl::Hex(first.code, absl::kZeroPad4));
    } else {
      escaped.append(text.data(), first.bytes);
    }
    text.remove_prefix(first.bytes);
  }
  return escaped;
}

}  // namespace holdfast
