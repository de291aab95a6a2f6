// SPDX-License-Identifier: Apache-2.0
//
// Holds requests back in the daemon while the server has enough work, and decides which go next.
// Each session has its own queue, called a lane. Lanes are served round-robin, so a session with
// very many requests delays only itself. The requests for one key keep their order: a request goes
// behind any that waits for the same key, even in another lane.
//
// Within a lane, releases and renewals are urgent and go first, but the other requests get every
// second round. That is because all sessionless requests share one lane, although their clients are
// unrelated.
#pragma once

#include <cstddef>
#include <deque>
#include <list>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"

namespace holdfast::redis {

class Backlog {
 public:
  bool empty() const { return lanes_.empty(); }

  // `request` must have a key.
  void Add(StoreRequest&& request);

  // Removes and returns the next few requests, all of one lane. An acquire stays with the release
  // of its key in front of it, so that the handoff is atomic.
  std::vector<StoreRequest> Next();

 private:
  using Requests = std::deque<StoreRequest>;
  struct Lane {
    SharedText session;  // empty: sessionless requests
    Requests urgent;
    Requests others;
    bool others_first = false;  // the last round had only urgent requests
  };
  struct Waiting {
    Requests* where = nullptr;
    size_t requests = 0;
  };

  Lane& LaneOf(const SharedText& session);
  void MoveFirst(Requests& from, std::vector<StoreRequest>& to);

  std::list<Lane> lanes_;  // in the order in which they are served; none is empty
  absl::flat_hash_map<SharedText, std::list<Lane>::iterator> lane_of_;
  LargeMap<KeyName, Waiting> keys_;  // of the waiting requests
};

}  // namespace holdfast::redis
