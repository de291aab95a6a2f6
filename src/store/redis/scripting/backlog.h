// SPDX-License-Identifier: Apache-2.0
//
// Requests that wait on our side while the server has enough to do. Sessions take turns, so that
// one that asks for very much has itself wait and nobody else; what ends or renews holds goes
// before a session's other requests, but for every second turn: those of bare leases, whose clients
// are strangers to each other, share one. Those of one key keep their order.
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

  // A request about a key.
  void Add(StoreRequest&& request);

  // What is next: some of one session. A waiter's attempt stays with the release in front of it.
  std::vector<StoreRequest> Next();

 private:
  using Requests = std::deque<StoreRequest>;
  struct Lane {
    SharedText session;  // empty: of bare leases
    Requests urgent;
    Requests others;
    bool others_first = false;  // the last turn was the urgent ones' alone
  };
  struct Waiting {
    Requests* where = nullptr;
    size_t requests = 0;
  };

  Lane& LaneOf(const SharedText& session);
  void MoveFirst(Requests& from, std::vector<StoreRequest>& to);

  std::list<Lane> lanes_;  // in the order of their turns; none is empty
  absl::flat_hash_map<SharedText, std::list<Lane>::iterator> lane_of_;
  LargeMap<KeyName, Waiting> keys_;  // that requests here are about
};

}  // namespace holdfast::redis
