// SPDX-License-Identifier: Apache-2.0
//
// A Store over several others that know nothing of each other (Redlock): what a quorum of them does
// is done. Each keeps each hold with a lease of its own, and opens its own grace period after a
// loss of data, in which it has no vote for newcomers.
//
//  * An acquire goes to all at once. Once a quorum has granted it, its token is the greatest of
//    theirs, and a second round has a quorum keep that as the last one: so the next ownership,
//    whose quorum meets this one, has a greater one. What a smaller part has granted is undone.
//  * It is valid for the least remaining lease of that quorum, counted from the send of the first
//    round. The holder's own margin (SafetyMargin) covers the clocks' drift.
//  * A hold that a server lacks (it was away, or has lost its data) is put there by the next
//    renewal.
//  * Nothing is granted while another daemon's quorum can be disjoint from ours (membership.h).
//  * PERMIT is refused: over several servers two of them may each count others.
//  * Each daemon orders its own waiters. Daemons that wait for long take turns (turns.h).
//
// Holds live in the servers alone. What is kept here is what is under way, and what a server that
// does not do it is owed.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "src/base/clock.h"
#include "src/base/limits.h"
#include "src/store/store.h"

namespace holdfast {

inline constexpr size_t kMinRedlockServers = 3;
inline constexpr size_t kMaxRedlockServers = 7;

struct RedlockOptions {
  // No hold outlives that on a server where nobody renews it.
  absl::Duration max_lease = limits::kDefaultMaxLease;
  std::function<uint64_t()> random;  // for pauses, and names of commands that have none
  const Clock* clock = nullptr;      // outlives the store
  // Each server's database number, 0 if it is missing. Two databases of a server share no locks.
  std::vector<int> databases = {};
  bool no_grace = false;  // a server without a grace period may have restarted all the same
};

// `servers`: 3 to 7 of them, on the same loop and not started. The loop has to run once more after
// the store's end.
std::unique_ptr<Store> MakeRedlockStore(RedlockOptions options,
                                        std::vector<std::unique_ptr<Store>> servers,
                                        uv_loop_t* loop);

}  // namespace holdfast
