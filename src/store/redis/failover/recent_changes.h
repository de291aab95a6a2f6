// SPDX-License-Identifier: Apache-2.0
//
// Remembers the recent writes that a promoted replica may lack and that the engine does not
// reclaim: releases, and sessionless locks. A lost release would keep its key locked without a
// holder. A lost sessionless lock would be granted again while its holder relies on it. So Recovery
// (recovery.h) repeats both after a failover. The number of remembered writes is bounded.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/limits.h"
#include "src/base/store_types.h"

namespace holdfast::redis {

class RecentChanges {
 public:
  explicit RecentChanges(absl::Duration max_lease = limits::kDefaultMaxLease)
      : max_lease_(max_lease) {}

  // The server has responded to a request that was sent at `sent`.
  void Note(const StoreRequest& request, const decltype(StoreReply::result)& result, BootTime sent);

  // True from a loss of data until the engine has restored its holds. Meanwhile the store's count
  // may lack a re-entry, so a release that reaches 0 does not prove that the hold has ended.
  void set_restoring(bool restoring) { restoring_ = restoring; }

  // Without replicas fewer releases are remembered, because an append-only file lacks only the last
  // second.
  void set_replicated(bool replicated) { replicated_ = replicated; }

  struct Change {
    decltype(StoreRequest::op) op;
    BootTime relies_until;  // until when a client may rely on it
  };
  struct ToRepeat {
    std::vector<Change> changes;  // in their order
    // Until when sessionless locks may last that were dropped from memory, and so cannot be
    // repeated.
    BootTime others_until;
  };
  // Returns the changes since `since`. The new primary has the earlier ones. Sessionless locks stay
  // in memory, for the next loss.
  ToRepeat Take(BootTime since, BootTime now);
  // When the last sessionless lock ends.
  BootTime LastEnd() const;

 private:
  // A sessionless lock.
  struct Lease {
    AcquireOp acquire;  // a reclaim if it was granted here; else only `hold` and `mode` are set
    BootTime end;
    BootTime changed;
    BootTime granted = {};
  };

  void NoteLease(Lease lease);
  void Prune(BootTime newest);

  absl::Duration max_lease_;
  std::deque<std::pair<HoldRef, BootTime>> ends_;  // released holds, with the time of the release
  // By op id. An undo may have ended the hold of another daemon's attempt, whose id is not known.
  std::map<SharedText, std::pair<HoldRef, BootTime>> undos_;
  absl::flat_hash_map<std::string, Lease> leases_;  // by hold id
  bool restoring_ = false;
  bool replicated_ = true;
  size_t prune_at_ = 1024;
  BootTime dropped_;        // the latest change among the leases that Prune() has dropped
  BootTime dropped_until_;  // the latest end among them
};

}  // namespace holdfast::redis
