// SPDX-License-Identifier: Apache-2.0
//
// One `run` inside another. The inner one must take a key that the outer ones
// hold as their owner, else it would wait for itself; and any other key as an
// owner of its own, else two inner ones side by side would share it.
//
// HOLDFAST_TOKEN, HOLDFAST_KEY and HOLDFAST_OWNER tell the command about the
// innermost lock, the first where it is several. HOLDFAST_TOKENS has a line for
// each of those: its token, a space, the key. HOLDFAST_CHAIN lists all of them, as
// `fingerprint=hold_id=owner` with commas between, for nested runs only.
//
// An environment outlives the locks that it tells of, and goes along to other
// namespaces and daemons: whether one of its holds is there and lives is for the
// daemon to say (take_lock.h).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace holdfast::cli {

// NAME=value.
using Environment = std::vector<std::string>;

// This process's.
Environment CurrentEnvironment();

struct HoldAround {
  std::string owner;
  std::string hold_id;  // empty: not said, where the owner was set by hand
};

// What runs around this process held of a `key`, in any namespace, the innermost first.
std::vector<HoldAround> HoldsAround(const Environment& environment, absl::string_view key);

// One lock that the command runs under.
struct LockAround {
  std::string key;
  std::string owner;
  std::string hold_id;
  int64_t token = 0;
  bool is_permit = false;
};

// What the command is given. `locks` has at least one.
Environment EnvironmentInside(const Environment& environment, const std::vector<LockAround>& locks);

// Sets HOLDFAST_SLOT. A run without slots passes on that of an outer run.
void SetSlot(absl::string_view number, Environment& environment);

}  // namespace holdfast::cli
