// SPDX-License-Identifier: Apache-2.0
#include "client/cli/run/nesting.h"

#include <unistd.h>

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/base/names.h"

namespace holdfast::cli {
namespace {

constexpr char kToken[] = "HOLDFAST_TOKEN=";
constexpr char kTokens[] = "HOLDFAST_TOKENS=";
constexpr char kKey[] = "HOLDFAST_KEY=";
constexpr char kOwner[] = "HOLDFAST_OWNER=";
constexpr char kSlot[] = "HOLDFAST_SLOT=";
constexpr char kChain[] = "HOLDFAST_CHAIN=";

// Empty where it is not set.
absl::string_view Value(const Environment& environment, absl::string_view name_and_equals) {
  for (const std::string& entry : environment) {
    absl::string_view value = entry;
    if (absl::ConsumePrefix(&value, name_and_equals)) return value;
  }
  return "";
}

// A key may contain what separates the links.
std::string ChainName(absl::string_view key) { return absl::StrCat(OwnerFingerprint(key), "="); }

}  // namespace

Environment CurrentEnvironment() {
  Environment environment;
  for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
    environment.emplace_back(*entry);
  }
  return environment;
}

std::vector<HoldAround> HoldsAround(const Environment& environment, absl::string_view key) {
  const absl::string_view chain = Value(environment, kChain);
  const std::string wanted = ChainName(key);
  std::vector<HoldAround> holds;
  for (absl::string_view link : absl::StrSplit(chain, ',')) {
    if (!absl::ConsumePrefix(&link, wanted)) continue;
    const std::pair<std::string, std::string> parts = absl::StrSplit(link, absl::MaxSplits('=', 1));
    holds.push_back({.owner = parts.second, .hold_id = parts.first});
  }
  // Set by hand, or by another language's library: then no run knows of it.
  const absl::string_view owner = Value(environment, kOwner);
  if (Value(environment, kKey) == key && !owner.empty() && !absl::StrContains(chain, owner)) {
    holds.push_back({.owner = std::string(owner), .hold_id = ""});
  }
  return holds;
}

Environment EnvironmentInside(const Environment& environment,
                              const std::vector<LockAround>& locks) {
  Environment inside;
  for (const std::string& entry : environment) {
    const bool ours = absl::StartsWith(entry, kToken) || absl::StartsWith(entry, kTokens) ||
                      absl::StartsWith(entry, kKey) || absl::StartsWith(entry, kOwner) ||
                      absl::StartsWith(entry, kChain);
    if (!ours) inside.push_back(entry);
  }
  const LockAround& first = locks.front();
  inside.push_back(absl::StrCat(kToken, first.token));
  inside.push_back(absl::StrCat(kKey, first.key));
  inside.push_back(absl::StrCat(kOwner, first.owner));
  const absl::string_view outer = Value(environment, kChain);
  std::string tokens = kTokens;
  std::string chain = kChain;
  for (const LockAround& lock : locks) {
    const bool is_first = &lock == &first;
    absl::StrAppend(&tokens, is_first ? "" : "\n", lock.token, " ", lock.key);
    absl::StrAppend(&chain, is_first ? "" : ",", ChainName(lock.key), lock.hold_id, "=",
                    lock.owner);
    // Nested runs count the acquires of a permit, so they must know of one that no run has made.
    if (lock.is_permit && Value(environment, kOwner) == lock.owner &&
        !absl::StrContains(outer, lock.owner) && Value(environment, kKey) == lock.key) {
      absl::StrAppend(&chain, ",", ChainName(lock.key), "=", lock.owner);
    }
  }
  inside.push_back(std::move(tokens));
  inside.push_back(absl::StrCat(chain, outer.empty() ? "" : ",", outer));
  return inside;
}

void SetSlot(absl::string_view number, Environment& environment) {
  std::erase_if(environment,
                [](const std::string& entry) { return absl::StartsWith(entry, kSlot); });
  environment.push_back(absl::StrCat(kSlot, number));
}

}  // namespace holdfast::cli
