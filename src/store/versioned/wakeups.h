// SPDX-License-Identifier: Apache-2.0
//
// Which waiting daemons a change of a key concerns. If all of them reacted to each change, a grant
// would cost a request for every daemon.
#pragma once

#include <cstddef>
#include <vector>

#include "src/store/versioned/state_codec.h"

namespace holdfast::versioned {

// Whether a waiter may get the key now, and could not before.
bool ShouldWakeWaiters(const KeyState& before, const KeyState& after, BootTime now);

// The daemon that is expected to take the key next, or to join its holders; empty if none can.
absl::string_view ClaimantOf(const KeyState& state, BootTime now);

// The daemons in the wait queue whose turn it is not, in the order of their turns.
std::vector<SharedText> LaterDaemons(const KeyState& state);

}  // namespace holdfast::versioned
