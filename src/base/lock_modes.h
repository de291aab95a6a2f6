// SPDX-License-Identifier: Apache-2.0
//
// The lock modes and their rules: which holders may share a key, and which re-entries are allowed.
// Other C++ code asks these functions instead of comparing modes by name.
//
// The Redis store has the same rules in scripts/lib/modes.lua. tests/conformance/lock_modes_test.cc
// checks every store against this file.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>

#include "absl/strings/string_view.h"

namespace holdfast {

// The numbers are those of Mode in proto/holdfast/v1/types.proto. They are stored, so they must not
// change.
enum class Mode : uint8_t { kExclusive = 1, kShared = 2, kPermit = 3 };

struct LockMode {
  Mode mode;
  absl::string_view name;
  // The key has a single owner. A waiter for this mode keeps new holders of other modes out.
  bool alone;
  // A semaphore: up to `limit` owners hold the key, and all must give the same limit. Each has its
  // own fencing token, and its permit can be granted again while the others stay. Without this, any
  // number of owners may join, and they share one token until the last has left.
  bool limited;
  // An owner that holds the key EXCLUSIVE can re-enter it in this mode. The hold stays EXCLUSIVE.
  bool reenters_exclusive;
};

inline constexpr std::array kLockModes = {
    LockMode{Mode::kExclusive, "EXCLUSIVE", true, false, true},
    LockMode{Mode::kShared, "SHARED", false, false, true},
    LockMode{Mode::kPermit, "PERMIT", false, true, false},
};

// For a number from outside the program. Null if it is no mode.
constexpr const LockMode* FindLockMode(int64_t number) {
  for (const LockMode& rules : kLockModes) {
    if (static_cast<int64_t>(rules.mode) == number) return &rules;
  }
  return nullptr;
}

constexpr bool IsKnown(Mode mode) { return FindLockMode(static_cast<int64_t>(mode)) != nullptr; }

// Aborts on an unknown mode, so input must be checked with FindLockMode first.
constexpr const LockMode& RulesOf(Mode mode) {
  const LockMode* const rules = FindLockMode(static_cast<int64_t>(mode));
  if (rules == nullptr) std::abort();
  return *rules;
}

// Whether the modes let another owner join a key's holders. If not, it waits until all have left.
constexpr bool CanJoin(Mode held, Mode wanted) { return held == wanted && !RulesOf(held).alone; }

// Whether all holders of a key have the same fencing token.
constexpr bool ShareToken(Mode mode) { return !RulesOf(mode).alone && !RulesOf(mode).limited; }

// Whether the modes let an owner re-enter a key that it holds.
constexpr bool CanReenter(Mode held, Mode wanted) {
  return held == wanted || (held == Mode::kExclusive && RulesOf(wanted).reenters_exclusive);
}

}  // namespace holdfast
