// SPDX-License-Identifier: Apache-2.0
//
// Runs each watch on all servers of a Redlock, and passes the merged events (event_tally.h) to the
// engine. Every change to a lock happens on a quorum, so the events are complete unless a quorum of
// servers may have missed some at the same time. Watchers then get a gap, a notice that events may
// be missing. They also get one if the tally cannot settle an event.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "src/store/redlock/broadcasts.h"
#include "src/store/redlock/event_tally.h"

namespace holdfast::redlock {

class Watches {
 public:
  // Everything outlives it.
  Watches(const Members& members, Broadcasts* broadcasts, const Clock& clock,
          Coordinator* coordinator)
      : members_(members), broadcasts_(*broadcasts), clock_(clock), coordinator_(*coordinator) {}

  // Answers the request once a quorum has begun the watch.
  void Watch(uint64_t request, const WatchOp& op);
  void Unwatch(const UnwatchOp& op);
  // Ends all watches, and fails those that have not begun.
  void Fail();
  bool empty() const { return watches_.empty(); }

  // The server has connected or disconnected.
  void OnServerChanged(size_t member);
  // kNews or kNewsMissed.
  void OnWatchEvent(size_t member, StoreEvent event);

  // Call Advance() at this time.
  BootTime due() const { return due_; }
  void Advance(BootTime now);

 private:
  // One server's events.
  struct Stream {
    bool broken = false;  // some watch is not running there
    uint64_t repair = 0;  // identifies the attempt in flight to restart its watches; 0: none
    BootTime retry_at = BootTime::Infinite();  // if the server has refused
    BootTime heard;                            // the time of its last event or gap
    std::optional<BootTime> missed_until;      // when it last may have missed events
  };

  void Subscribe(size_t member, const WatchOp& op, const Member::Done& done);
  void OnVote(uint64_t request, size_t member, Result result);
  void Break(size_t member);
  void Repair(size_t member);
  void NoteGap(size_t member);
  // Emits what is confirmed.
  void Publish();

  const Members& members_;
  Broadcasts& broadcasts_;
  const Clock& clock_;
  Coordinator& coordinator_;
  std::map<WatchOp, uint64_t> watches_;  // a watch that ends and begins again has a new id
  std::map<uint64_t, Votes> beginning_;  // by request
  std::vector<Stream> streams_;
  EventTally tally_;
  bool has_gap_ = false;  // and it is not reported yet
  BootTime due_ = BootTime::Infinite();
};

}  // namespace holdfast::redlock
