// SPDX-License-Identifier: Apache-2.0
#include "src/engine/api/hold_id.h"

#include <cstdint>
#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/base/limits.h"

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

SharedText SessionlessHoldId(const SharedText& random, const ClientPtr& client,
                             absl::Duration lease) {
  SharedText id = random;
  if (client != nullptr) id = absl::StrCat(id, ".", client->id);
  if (lease == limits::kDefaultLease) return id;
  return absl::StrCat(id, "_", absl::ToInt64Milliseconds(absl::Ceil(lease, absl::Milliseconds(1))));
}

absl::string_view ClientOfHoldId(absl::string_view hold_id) {
  const size_t mark = hold_id.find('.');
  if (mark == absl::string_view::npos) return {};
  hold_id.remove_prefix(mark + 1);
  return hold_id.substr(0, hold_id.find('_'));
}

absl::Duration LeaseOfHoldId(absl::string_view hold_id) {
  const size_t mark = hold_id.rfind('_');
  uint32_t millis = 0;
  const bool has_lease =
      mark != absl::string_view::npos && absl::SimpleAtoi(hold_id.substr(mark + 1), &millis);
  return has_lease && millis > 0 ? absl::Milliseconds(millis) : limits::kDefaultLease;
}

}  // namespace holdfast::engine
