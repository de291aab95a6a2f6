// SPDX-License-Identifier: Apache-2.0
#include "src/base/names.h"

#include <openssl/sha.h>

#include <cstdint>
#include <cstring>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast {
namespace {

constexpr uint32_t kBadCodePoint = 0xFFFFFFFF;

// Removes one code point from the front of `bytes`. Returns kBadCodePoint if it is malformed.
uint32_t TakeCodePoint(absl::string_view& bytes) {
  const auto byte = [&](size_t i) { return static_cast<unsigned char>(bytes[i]); };
  const unsigned char lead = byte(0);
  size_t length = 1;
  uint32_t point = lead;
  uint32_t smallest = 0;
  if (lead >= 0xF0 && lead <= 0xF4) {
    length = 4, point = lead & 0x07, smallest = 0x10000;
  } else if (lead >= 0xE0 && lead < 0xF0) {
    length = 3, point = lead & 0x0F, smallest = 0x800;
  } else if (lead >= 0xC2 && lead < 0xE0) {
    length = 2, point = lead & 0x1F, smallest = 0x80;
  } else if (lead >= 0x80) {
    return kBadCodePoint;
  }
  if (bytes.size() < length) return kBadCodePoint;
  for (size_t i = 1; i < length; ++i) {
    if ((byte(i) & 0xC0) != 0x80) return kBadCodePoint;
    point = (point << 6) | (byte(i) & 0x3F);
  }
  if (point < smallest || point > 0x10FFFF || (point >= 0xD800 && point <= 0xDFFF)) {
    return kBadCodePoint;
  }
  bytes.remove_prefix(length);
  return point;
}

// The number of leading bytes in the range from `first` to '~'.
size_t CountPrintable(absl::string_view bytes, char first) {
  constexpr uint64_t kEach = 0x0101010101010101;
  size_t count = 0;
  for (uint64_t eight = 0; count + sizeof eight <= bytes.size(); count += sizeof eight) {
    memcpy(&eight, bytes.data() + count, sizeof eight);
    // At least one high bit is set if a byte is smaller than `first`, is DEL, or is not ASCII.
    const uint64_t smaller = (eight - kEach * static_cast<uint64_t>(first)) & ~eight;
    if (((smaller | (eight + kEach) | eight) & (kEach << 7)) != 0) break;
  }
  while (count < bytes.size() && bytes[count] >= first && bytes[count] < 0x7F) ++count;
  return count;
}

// A fast path: most texts are all printable ASCII.
void SkipPrintableAscii(absl::string_view& bytes) {
  bytes.remove_prefix(CountPrintable(bytes, ' '));
}

bool IsControl(uint32_t point) { return point < 0x20 || (point >= 0x7F && point <= 0x9F); }

absl::Status Invalid(absl::string_view field, absl::string_view rule) {
  return Fail(Reason::kInvalidField, field, absl::StrCat(field, " ", rule));
}

absl::Status CheckUtf8NoControl(absl::string_view bytes, absl::string_view field) {
  for (SkipPrintableAscii(bytes); !bytes.empty(); SkipPrintableAscii(bytes)) {
    const uint32_t point = TakeCodePoint(bytes);
    if (point == kBadCodePoint) return Invalid(field, "must be valid UTF-8");
    if (IsControl(point)) return Invalid(field, "must not contain control characters");
  }
  return absl::OkStatus();
}

absl::Status WrongLength(size_t size, absl::string_view field, size_t min, size_t max) {
  return Invalid(field, absl::StrCat("must have ", min, " to ", max, " bytes, not ", size));
}

inline absl::Status CheckLength(absl::string_view bytes, absl::string_view field, size_t min,
                                size_t max) {
  const bool fits = bytes.size() >= min && bytes.size() <= max;
  return fits ? absl::OkStatus() : WrongLength(bytes.size(), field, min, max);
}

}  // namespace

std::string KeyName::ToString() const { return absl::StrCat(ns, ":", key); }

absl::Status CheckNamespace(absl::string_view ns) {
  absl::Status status = CheckLength(ns, "namespace", 1, limits::kMaxNamespaceBytes);
  if (!status.ok()) return status;
  for (const char c : ns) {
    const bool allowed =
        (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '.' || c == '_' || c == '-';
    if (!allowed) return Invalid("namespace", "may only contain a-z, 0-9, '.', '_' and '-'");
  }
  return absl::OkStatus();
}

absl::Status CheckKey(absl::string_view key, absl::string_view field) {
  absl::Status status = CheckLength(key, field, 1, limits::kMaxKeyBytes);
  return status.ok() ? CheckUtf8NoControl(key, field) : status;
}

absl::Status CheckPrefix(absl::string_view prefix) {
  return prefix.empty() ? absl::OkStatus() : CheckKey(prefix, "prefix");
}

absl::Status CheckOwner(absl::string_view owner) {
  absl::Status status = CheckLength(owner, "owner", limits::kMinOwnerBytes, limits::kMaxOwnerBytes);
  if (!status.ok()) return status;
  if (owner.front() == '#') return Invalid("owner", "must not begin with '#'");
  return CheckUtf8NoControl(owner, "owner");
}

absl::Status CheckText(absl::string_view text, absl::string_view field, size_t max_bytes) {
  if (text.empty()) return absl::OkStatus();
  absl::Status status = CheckLength(text, field, 0, max_bytes);
  if (!status.ok()) return status;
  if (!IsUtf8(text)) return Invalid(field, "must be valid UTF-8");
  if (text.find('\0') != absl::string_view::npos) return Invalid(field, "must not contain NUL");
  return absl::OkStatus();
}

absl::Status CheckId(absl::string_view id, absl::string_view field, size_t max_bytes) {
  if (id.empty()) return absl::OkStatus();
  absl::Status status = CheckLength(id, field, 0, max_bytes);
  if (!status.ok()) return status;
  if (CountPrintable(id, '!') == id.size()) return absl::OkStatus();
  return Invalid(field, "must be printable ASCII without spaces");
}

bool IsUtf8(absl::string_view bytes) {
  for (SkipPrintableAscii(bytes); !bytes.empty(); SkipPrintableAscii(bytes)) {
    if (TakeCodePoint(bytes) == kBadCodePoint) return false;
  }
  return true;
}

std::string OwnerFingerprint(absl::string_view owner) {
  unsigned char digest[SHA256_DIGEST_LENGTH];
  SHA256(reinterpret_cast<const unsigned char*>(owner.data()), owner.size(), digest);
  return absl::BytesToHexString(absl::string_view(reinterpret_cast<const char*>(digest), 8));
}

}  // namespace holdfast
