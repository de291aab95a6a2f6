// SPDX-License-Identifier: Apache-2.0
#include "src/engine/core/command_tag.h"

#include <cstdint>
#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace holdfast::engine {
namespace {

// 30 bits of FNV-1a, in six characters. absl::Hash differs from process to process.
std::string StableDigest(absl::string_view text) {
  constexpr absl::string_view kDigits = "0123456789abcdefghijklmnopqrstuv";
  uint64_t hash = 0xcbf29ce484222325;
  for (const char byte : text) hash = (hash ^ static_cast<uint8_t>(byte)) * 0x100000001b3;
  hash ^= hash >> 32;
  std::string digest(6, '0');
  for (char& digit : digest) {
    digit = kDigits[hash % kDigits.size()];
    hash /= kDigits.size();
  }
  return digest;
}

std::string OpTag(absl::string_view op_id) { return absl::StrCat("~", StableDigest(op_id)); }

int64_t NanosOrUnset(std::optional<absl::Duration> duration) {
  return duration.has_value() ? absl::ToInt64Nanoseconds(*duration) : -1;
}

}  // namespace

std::string CommandTag(absl::string_view op_id, const Acquire& command) {
  const std::string terms =
      absl::StrCat(static_cast<int>(command.mode), ",", command.limit, ",",
                   static_cast<int>(command.reentry), ",", NanosOrUnset(command.lease), ",",
                   NanosOrUnset(command.max_hold), ",", NanosOrUnset(command.min_hold));
  return OpTag(op_id) + StableDigest(terms);
}

bool WasBegunWithOtherTerms(absl::string_view hold_id, absl::string_view op_id,
                            const Acquire& command) {
  return absl::StrContains(hold_id, OpTag(op_id)) &&
         !absl::StrContains(hold_id, CommandTag(op_id, command));
}

}  // namespace holdfast::engine
