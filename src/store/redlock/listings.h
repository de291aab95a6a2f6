// SPDX-License-Identifier: Apache-2.0
//
// Lists the locks of a Redlock, page by page. A lock is stored on a quorum, so any set of servers
// that overlaps every quorum has its key. Such a set is listed one server after the other, each
// time the first to respond. A single server's copy can be stale, so each new key is then inspected
// on all servers.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "absl/container/flat_hash_set.h"
#include "src/store/redlock/broadcasts.h"

namespace holdfast::redlock {

class Listings {
 public:
  // Everything outlives it.
  Listings(const Members& members, Broadcasts* broadcasts, Coordinator* coordinator)
      : members_(members), broadcasts_(*broadcasts), coordinator_(*coordinator) {}

  // Answers the request with one page.
  void List(uint64_t request, ListOp op);

 private:
  // The work for one page.
  struct Step {
    uint64_t request = 0;
    uint64_t listing = 0;
    uint64_t listed = 0;    // a bit for each server that has been listed to its end
    size_t unanswered = 0;  // listing requests, and then inspections
    bool has_keys = false;  // a server has responded
    ListPage page;
    std::optional<StoreFailure> failure;
  };
  using StepPtr = std::shared_ptr<Step>;

  void OnKeys(const StepPtr& step, size_t member, Result result);
  void OnInspected(Step& step, Result result);
  void Finish(Step& step);
  bool IsComplete(uint64_t listed) const;

  const Members& members_;
  Broadcasts& broadcasts_;
  Coordinator& coordinator_;
  // For each listing, the hashes of the keys that it has returned. Without them a key can appear
  // twice.
  std::map<uint64_t, absl::flat_hash_set<size_t>> seen_;
};

}  // namespace holdfast::redlock
