// SPDX-License-Identifier: Apache-2.0
//
// Finds a deadlock: a cycle in the graph of which waiter waits for which owner (deadlocks.h). It is
// a pure function: the caller supplies the edges.
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

// A waiter waits for a key that the owner of the waiter `to` holds.
struct WaitEdge {
  LocalId to = 0;
  bool certain = false;  // false: that hold was last seen before its owner began to wait
};

struct WaitCycle {
  // Each waits for a key that the next one's owner holds, and the last one for a key of the first.
  std::vector<LocalId> waiters;
  // The waiters whose edge is not certain. The holders of their keys must be read again.
  std::vector<LocalId> doubtful;
};

// Returns a cycle through `start` of at most `max_length` waiters. The start and each followed edge
// take 1 from `budget`, and no edge is followed twice. The search gives up when the budget is 0.
std::optional<WaitCycle> FindCycle(LocalId start,
                                   absl::FunctionRef<std::vector<WaitEdge>(LocalId)> edges_of,
                                   size_t max_length, size_t* budget);

}  // namespace holdfast::engine
