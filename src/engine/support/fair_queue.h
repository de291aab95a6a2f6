// SPDX-License-Identifier: Apache-2.0
//
// Decides which key's request goes to the store next, while the store's limit on requests in flight
// (its window) is reached. Sessions are served round-robin, so a burst from one delays only that
// one. Within a session, releases go before acquires. All sessionless requests count as one
// session.
#pragma once

#include <deque>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "src/base/shared_text.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

class FairQueue {
 public:
  bool empty() const { return rotation_.empty(); }

  // Does nothing if the key is queued already.
  void Push(const SharedText& session, LocalId key, bool releases) {
    if (!queued_.insert(key).second) return;
    const auto [lane, is_new] = lanes_.try_emplace(session);
    if (is_new) rotation_.push_back(session);
    (releases ? lane->second.releases : lane->second.acquires).push_back(key);
  }

  // The queue must not be empty.
  LocalId Pop() {
    const auto found = lanes_.find(rotation_.front());
    rotation_.pop_front();
    Lane& lane = found->second;
    std::deque<LocalId>& from = lane.releases.empty() ? lane.acquires : lane.releases;
    const LocalId key = from.front();
    from.pop_front();
    queued_.erase(key);
    if (lane.releases.empty() && lane.acquires.empty()) {
      lanes_.erase(found);
    } else {
      rotation_.push_back(found->first);
    }
    return key;
  }

 private:
  struct Lane {
    std::deque<LocalId> releases;
    std::deque<LocalId> acquires;
  };

  absl::flat_hash_map<SharedText, Lane> lanes_;  // none is empty
  std::deque<SharedText> rotation_;
  absl::flat_hash_set<LocalId> queued_;
};

}  // namespace holdfast::engine
