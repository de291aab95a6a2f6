// SPDX-License-Identifier: Apache-2.0
//
// A store over several independent ones (Redlock). A request succeeds if a quorum carries it out.
// Each server keeps its own lease for each hold. After a loss of data it has its own grace period,
// in which it votes for no new owner.
//
//  * An acquire goes to all servers at once. Its token is the highest of a quorum that granted it,
//    and a second round stores that on a quorum. The next owner's quorum overlaps this one, so its
//    token is higher. Grants by a minority are undone.
//  * A lock is valid for the quorum's shortest remaining lease, counted from when the first round
//    was sent. The holder's own margin (SafetyMargin) covers clock drift.
//  * If a server lacks a hold, because it was unreachable or has lost its data, the next renewal
//    restores it there.
//  * No new lock is granted while another daemon's quorum can be disjoint from ours (membership.h).
//  * PERMIT is refused, because the servers count separately and could together exceed the limit.
//  * Each daemon orders its own waiters. Daemons that wait for long take turns (turns.h).
//
// Only the servers store holds. This store keeps just the requests in flight and those to retry.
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
  // The longest time that a hold stays on a server without a renewal.
  absl::Duration max_lease = limits::kDefaultMaxLease;
  std::function<uint64_t()> random;  // for pauses, and ids of requests that have none
  const Clock* clock = nullptr;      // outlives the store
  // Each server's database number; 0 if the list is shorter. Two databases of a server share no
  // locks.
  std::vector<int> databases = {};
  bool no_grace = false;  // a server without a grace period may have restarted all the same
};

// `servers`: 3 to 7 stores on the same loop, not started. Run the loop once more after destroying
// the result.
std::unique_ptr<Store> MakeRedlockStore(RedlockOptions options,
                                        std::vector<std::unique_ptr<Store>> servers,
                                        uv_loop_t* loop);

}  // namespace holdfast
