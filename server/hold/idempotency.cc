// SPDX-License-Identifier: Apache-2.0
#include "server/hold/idempotency.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "server/session/resume_secret.h"

namespace holdfast::server {
namespace {

constexpr char kIdempotentOwnerPrefix[] = "idempotency-key:";

// A digest that is as hard to guess as the key. Daemons of all releases must derive the same one,
// so no scope may change.
std::string DeriveFrom(absl::string_view idempotency_key, const std::string& scope) {
  return ResumeSecret{absl::StrCat(idempotency_key, "\n")}.OwnerOf(scope);
}

bool NeedsOwner(const engine::AcquireFields& command) {
  return command.owner.empty() && command.session_id.empty() && IsRandomUuid(command.command_id);
}

}  // namespace

std::string IdempotentOwner(absl::string_view idempotency_key, absl::string_view path,
                            absl::string_view principal, const KeyName& name) {
  if (idempotency_key.empty()) return "";
  return kIdempotentOwnerPrefix +
         DeriveFrom(idempotency_key, absl::StrCat(path, "\n", principal, "\n", name.ToString()));
}

std::string IdempotentCommandId(absl::string_view idempotency_key, absl::string_view path) {
  return idempotency_key.empty() ? "" : DeriveFrom(idempotency_key, std::string(path));
}

bool IsRandomUuid(absl::string_view text) {
  constexpr size_t kDigits = 32;
  constexpr size_t kHyphens = 4;
  constexpr size_t kVersionDigit = 12;
  constexpr size_t kVariantDigit = 16;
  if (text.size() != kDigits && text.size() != kDigits + kHyphens) return false;
  const std::string digits = absl::StrReplaceAll(text, {{"-", ""}});
  return digits.size() == kDigits && std::ranges::all_of(digits, absl::ascii_isxdigit) &&
         absl::StrContains("47", digits[kVersionDigit]) &&
         absl::StrContains("89abAB", digits[kVariantDigit]);
}

void DeriveOwner(engine::Acquire& command) {
  if (!NeedsOwner(command)) return;
  command.owner = DeriveFrom(command.command_id, absl::StrCat("Acquire\n", command.head.principal,
                                                              "\n", command.name.ToString()));
}

void DeriveOwner(engine::AcquireAll& command) {
  if (!NeedsOwner(command)) return;
  command.owner = DeriveFrom(
      command.command_id, absl::StrCat("AcquireAll\n", command.head.principal, "\n", command.ns));
}

bool IsIdempotentOwner(absl::string_view owner) {
  return absl::StartsWith(owner, kIdempotentOwnerPrefix);
}

}  // namespace holdfast::server
