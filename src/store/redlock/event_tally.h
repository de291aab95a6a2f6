// SPDX-License-Identifier: Apache-2.0
//
// Merges the watch events of all Redlock servers into one stream. It has no connection and no
// timer.
//
// Each server reports what happens to its own copy of a hold. A server that is out of memory, has
// lost its data or lags omits events, and reports losses that did not happen. So an event counts
// once a quorum has reported it (the start of a wait needs only one report). If fewer have after a
// short time, the key is inspected on all servers. If that does not settle it either, watchers get
// a gap: a notice that events may be missing. Later events of the key wait meanwhile, so they keep
// their order.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/store/redlock/redlock_store.h"

namespace holdfast::redlock {

class EventTally {
 public:
  using WatchEventPtr = std::shared_ptr<const KeyNews>;
  struct Check {
    KeyName name;
    uint64_t id = 0;
  };

  // Counts an event that the server with the index `member` has reported.
  void Add(size_t member, size_t quorum, WatchEventPtr watch_event, BootTime now);
  // The server has missed events, and will not report them.
  void NoteMissed(size_t member);

  // Call TakeChecks() regularly while this is true.
  bool has_pending() const { return !pending_.empty(); }
  // The keys to inspect now. Each result goes to OnInspected(), with a null report if it is a
  // failure.
  std::vector<Check> TakeChecks(BootTime now);
  void OnInspected(const Check& check, const KeyReport* report, BootTime now);

  // The events that have been confirmed, in order. Null is a gap.
  std::vector<WatchEventPtr> TakeConfirmed() { return std::exchange(confirmed_, {}); }
  // Forgets the pending events of all other keys.
  void Retain(const std::function<bool(const KeyName&)>& wanted);
  void Clear();

 private:
  // kCounting waits for a quorum, and kChecking for an inspection. kExpiring is a loss that is
  // confirmed shortly, unless a release is reported first.
  enum class State : uint8_t { kCounting, kChecking, kExpiring, kConfirmed, kDropped };
  struct Event {
    WatchEventPtr watch_event;
    uint64_t servers = 0;  // a bit for each that has reported it
    BootTime due;
    State state = State::kCounting;
    bool aside = false;  // it is probably false, so later events do not wait
    uint64_t check = 0;
    std::array<int64_t, kMaxRedlockServers> tokens = {};  // of a grant: each server's latest
  };
  using Events = std::vector<Event>;
  // A hold that is known to be real.
  struct Known {
    bool ended = false;
    int64_t token = 0;
    uint64_t servers = 0;  // that reported its grant
  };
  // Equal kWaiting events have no id, so they are counted.
  struct Waits {
    uint32_t passed = 0;                                  // how many were passed on
    std::array<uint32_t, kMaxRedlockServers> heard = {};  // how many each server has reported
  };

  static Event* Find(Events& events, const SharedText& hold_id, bool grant);
  static Event& Insert(Events& events, uint64_t server, WatchEventPtr watch_event, BootTime now);
  bool IsNewWait(size_t member, const KeyNews& watch_event);
  // These return the event that the report counts for, if any.
  Event* AddGrant(Events& events, size_t member, WatchEventPtr watch_event, BootTime now);
  Event* AddEnd(Events& events, uint64_t server, WatchEventPtr watch_event, BootTime now);
  void CheckGrant(Events& events, Event& grant, const KeyReport& report);
  void CheckEnd(Events& events, Event& end, const KeyReport& report, BootTime now);
  void GiveUp(Event& event);
  void Deliver(Events& events);
  Known& Remember(const SharedText& hold_id);

  std::map<KeyName, Events> pending_;
  std::vector<WatchEventPtr> confirmed_;
  uint64_t last_check_ = 0;
  LargeMap<std::string, Known> known_;  // by hold id
  std::deque<std::string> known_order_;
  absl::flat_hash_map<size_t, Waits> waits_;  // by the event's hash
  std::deque<size_t> waits_order_;
};

}  // namespace holdfast::redlock
