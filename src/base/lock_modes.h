// SPDX-License-Identifier: Apache-2.0
//
// The modes in which a key can be locked, and all that is true of one and not of another: who may
// join whom, who blocks whom, and how many there may be. Nobody else decides that by the name of a
// mode. The scripts of the Redis store have the same rules in scripts/lib/modes.lua, and the
// conformance tests hold each store to this one (tests/conformance/lock_modes_test.cc).
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>

#include "absl/strings/string_view.h"

namespace holdfast {

// Numbers are those of Mode in proto/holdfast/v1/types.proto, and stores write them down.
enum class Mode : uint8_t { kExclusive = 1, kShared = 2, kPermit = 3 };

struct LockMode {
  Mode mode;
  absl::string_view name;
  // One owner has the key, and nobody joins. Who waits for that keeps newcomers out of other modes.
  bool alone;
  // So many owners may join as the limit says that each of them names, and it is the same for all.
  // Each has a part of the key for itself: a number of its own instead of the common fencing token,
  // and what it leaves can be granted while the others stay. Without it any number joins, and all
  // have one token until the last has left.
  bool limited;
  // An owner who has the key EXCLUSIVE can take it once more in this mode; it stays EXCLUSIVE.
  bool reenters_exclusive;
};

inline constexpr std::array kLockModes = {
    LockMode{Mode::kExclusive, "EXCLUSIVE", true, false, true},
    LockMode{Mode::kShared, "SHARED", false, false, true},
    LockMode{Mode::kPermit, "PERMIT", false, true, false},
};

// For a number that came from outside; null: no mode has it.
constexpr const LockMode* FindLockMode(int64_t number) {
  for (const LockMode& rules : kLockModes) {
    if (static_cast<int64_t>(rules.mode) == number) return &rules;
  }
  return nullptr;
}

constexpr bool IsKnown(Mode mode) { return FindLockMode(static_cast<int64_t>(mode)) != nullptr; }

// Ends the program where there is no such mode: whoever lets one in has to refuse it.
constexpr const LockMode& RulesOf(Mode mode) {
  const LockMode* const rules = FindLockMode(static_cast<int64_t>(mode));
  if (rules == nullptr) std::abort();
  return *rules;
}

// Whether another owner may join those who hold a key, as far as their modes go. If not, they stand
// in its way until the last of them has left.
constexpr bool CanJoin(Mode held, Mode wanted) { return held == wanted && !RulesOf(held).alone; }

// Whether all who hold a key together have one fencing token.
constexpr bool ShareToken(Mode mode) { return !RulesOf(mode).alone && !RulesOf(mode).limited; }

// Whether an owner who holds a key can take it once more, as far as the modes go.
constexpr bool CanReenter(Mode held, Mode wanted) {
  return held == wanted || (held == Mode::kExclusive && RulesOf(wanted).reenters_exclusive);
}

}  // namespace holdfast
