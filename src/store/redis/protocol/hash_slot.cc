// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/protocol/hash_slot.h"

#include <array>
#include <cstdint>
#include <vector>

#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

// CRC-16/XMODEM, a byte at a time.
using CrcTable = std::array<uint16_t, 256>;

constexpr CrcTable MakeCrcTable() {
  CrcTable table = {};
  for (uint32_t byte = 0; byte < table.size(); ++byte) {
    uint32_t crc = byte << 8;
    for (int bit = 0; bit < 8; ++bit) crc = (crc << 1) ^ ((crc & 0x8000) != 0 ? 0x1021 : 0);
    table[byte] = static_cast<uint16_t>(crc);
  }
  return table;
}

constexpr CrcTable kCrc = MakeCrcTable();

int SlotOfText(absl::string_view text) {
  uint32_t crc = 0;
  for (const char c : text) {
    crc = ((crc << 8) ^ kCrc[((crc >> 8) ^ static_cast<uint8_t>(c)) & 0xff]) & 0xffff;
  }
  return static_cast<int>(crc % kHashSlots);
}

// The first text of three letters for each slot.
std::vector<std::string> MakeTags() {
  constexpr absl::string_view kLetters =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
  std::vector<std::string> tags(kHashSlots);
  int found = 0;
  for (const char a : kLetters) {
    for (const char b : kLetters) {
      for (const char c : kLetters) {
        const char text[] = {a, b, c};
        std::string& tag = tags[static_cast<size_t>(SlotOfText({text, 3}))];
        if (!tag.empty()) continue;
        tag = absl::StrCat("{", absl::string_view(text, 3), "}");
        if (++found == kHashSlots) return tags;
      }
    }
  }
  return tags;  // not reached: a test checks every slot
}

}  // namespace

int SlotOf(absl::string_view key) {
  const size_t open = key.find('{');
  if (open != absl::string_view::npos) {
    const size_t close = key.find('}', open + 1);
    if (close != absl::string_view::npos && close > open + 1) {
      return SlotOfText(key.substr(open + 1, close - open - 1));
    }
  }
  return SlotOfText(key);
}

const std::string& TagOf(int slot) {
  static const auto* const kTags = new std::vector<std::string>(MakeTags());
  return (*kTags)[static_cast<size_t>(slot)];
}

}  // namespace holdfast::redis
