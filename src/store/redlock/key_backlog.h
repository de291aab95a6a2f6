// SPDX-License-Identifier: Apache-2.0
//
// Orders the requests for one key while some acquire of it is undecided.
//
// Each server applies requests in the order in which they were sent, but an acquire sends its
// second round and its undos later. So its owner's next request waits until it is decided, and so
// does a request that concerns all owners. Other owners' requests go on, as those of other daemons
// do.
#pragma once

#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "src/store/redlock/member.h"

namespace holdfast::redlock {

class KeyBacklog {
 public:
  // Whether a new request may start. Otherwise it has to be added.
  bool Admits(const Op& op) const;
  void Add(StoreRequest request) { waiting_.push_back(std::move(request)); }
  // Removes the first waiting request, if it may start now.
  std::optional<StoreRequest> TakeNext();
  bool is_idle() const { return undecided_.empty() && waiting_.empty(); }

  // An acquire that is repeated begins twice, and is decided once.
  void OnBegun(const AcquireOp& op);
  void OnDecided(const AcquireOp& op, const Result& result);
  void OnRelease(const SharedText& owner);

 private:
  struct Undecided {
    SharedText owner;
    bool is_attempt = false;
  };

  bool MayStart(const Op& op) const;
  bool HasUndecided(const SharedText& owner) const;

  std::vector<Undecided> undecided_;  // one for each owner
  std::deque<StoreRequest> waiting_;
  // A reader that holds the key, so a quorum has agreed on the readers' token. Without one, the
  // servers would refuse every reader but the first.
  SharedText reader_;
};

}  // namespace holdfast::redlock
