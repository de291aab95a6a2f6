// SPDX-License-Identifier: Apache-2.0
//
// Decodes hexadecimal text.
#pragma once

#include <charconv>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"

namespace holdfast {

// The bytes that pairs of hex digits stand for, or nullopt for any other text. Abseil's function
// for this has no form that all of its supported releases accept.
inline std::optional<std::string> DecodeHex(absl::string_view hex) {
  if (hex.size() % 2 != 0) return std::nullopt;
  std::string bytes;
  for (; !hex.empty(); hex.remove_prefix(2)) {
    unsigned char byte = 0;
    const char* const end = hex.data() + 2;
    if (std::from_chars(hex.data(), end, byte, 16).ptr != end) return std::nullopt;
    bytes.push_back(static_cast<char>(byte));
  }
  return bytes;
}

}  // namespace holdfast
