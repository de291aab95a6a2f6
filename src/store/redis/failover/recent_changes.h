// SPDX-License-Identifier: Apache-2.0
//
// What was done a moment ago, and a replica that is promoted may not know: holds that were
// released, which would keep their keys for nobody, and leases without a session, whose holders
// rely on them and which no engine puts back.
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

  // The server has answered a request that was sent then.
  void Note(const StoreRequest& request, const decltype(StoreReply::result)& result, BootTime sent);

  // True from a loss of data until the engine has restored its holds. Meanwhile the store's count
  // may lack a re-entry, so a release that reaches 0 does not prove that the hold has ended.
  void set_restoring(bool restoring) { restoring_ = restoring; }

  struct Change {
    decltype(StoreRequest::op) op;
    BootTime relies_until;  // so long somebody may rely on it
  };
  struct ToRepeat {
    std::vector<Change> changes;  // in their order
    // Until when there may be leases that are not among them.
    BootTime others_until;
  };
  // All of that since then. What was before is known.
  ToRepeat Take(BootTime since, BootTime now);

 private:
  struct Lease {
    AcquireOp take;  // with a reclaim where it was granted here; else only `hold` and `mode` count
    BootTime end;
    BootTime changed;
    BootTime granted = {};
  };

  void NoteLease(Lease lease);
  void Prune(BootTime newest);

  absl::Duration max_lease_;
  std::deque<std::pair<HoldRef, BootTime>> ends_;
  // By op id. An undo may have ended the hold of another daemon's attempt, whose id is not known.
  std::map<SharedText, std::pair<HoldRef, BootTime>> undos_;
  absl::flat_hash_map<std::string, Lease> leases_;  // by hold id
  bool restoring_ = false;
  size_t prune_at_ = 1024;
  BootTime dropped_;        // the newest change of a lease that was dropped,
  BootTime dropped_until_;  // and the last end of one
};

}  // namespace holdfast::redis
