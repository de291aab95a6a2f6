// SPDX-License-Identifier: Apache-2.0
//
// The terms of an acquire that its hold keeps. They travel as one value: from the command to the
// store, into the daemon's record of the hold, and from there or from a resuming client into a
// reclaim. So a term survives a failover without any code that names it.
//
// Code that converts the terms to another format unpacks them with a structured binding, so a new
// field does not compile until each such place has been visited. CONTRIBUTING.md has the recipe.
//
// The lease and the max hold are not here. The daemon fills in their defaults, and the store
// reports what remains of them in every response.
#pragma once

#include <cstdint>

#include "absl/time/time.h"
#include "src/base/lock_modes.h"
#include "src/base/shared_text.h"

namespace holdfast {

struct HoldTerms {
  Mode mode = Mode::kExclusive;
  uint32_t limit = 0;            // PERMIT: how many owners may hold at once; otherwise 0
  absl::Duration min_hold = {};  // in a reclaim, the part that remains
  SharedText note = {};

  // For the structs that inherit these fields.
  HoldTerms& terms() { return *this; }
  const HoldTerms& terms() const { return *this; }

  friend bool operator==(const HoldTerms&, const HoldTerms&) = default;
};

}  // namespace holdfast
