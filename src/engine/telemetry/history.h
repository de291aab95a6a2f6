// SPDX-License-Identifier: Apache-2.0
//
// The recent events of this engine, in memory, from which an inspection shows a key's history.
// Grants and releases, incidents (losses, force-releases) and store events each have a ring buffer
// of their own, so that traffic cannot evict the reason of a loss.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "src/engine/api/history_event.h"

namespace holdfast::engine {

// Keeps the latest `capacity` events. Events are numbered from 0 in the order of their arrival.
class EventRing {
 public:
  // `capacity` is a power of two.
  explicit EventRing(size_t capacity) : capacity_(capacity) {}

  // The slot of the next event. It may contain an old one: the caller sets every field.
  HistoryEvent& Next() {
    const size_t slot = end_++ & (capacity_ - 1);
    return end_ > capacity_ ? events_[slot] : events_.emplace_back();
  }

  uint64_t begin() const { return end_ - events_.size(); }
  uint64_t end() const { return end_; }
  // From begin() to before end().
  const HistoryEvent& operator[](uint64_t number) const {
    return events_[number & (capacity_ - 1)];
  }

 private:
  const size_t capacity_;
  uint64_t end_ = 0;
  std::vector<HistoryEvent> events_;
};

struct History {
  static constexpr size_t kMaxEventsOfKey = 64;  // of each ring, in one response

  EventRing routine{1024};
  EventRing incidents{8192};
  EventRing store{16};
  // What the server writes to the store's history of jobs (records/job_telemetry.h).
  EventRing jobs{4096};
  // For the audit log: holds that a new policy ended, and, without a name, sessions that it closed.
  EventRing revocations{8192};

  // What is recorded of a key, and of the store since the key's first event; oldest first. `open`
  // are the grants of holds that have not ended.
  std::vector<HistoryEvent> Of(const KeyName& name, std::vector<HistoryEvent> open) const;
  // The latest incidents of all keys, and the store's events; oldest first.
  std::vector<HistoryEvent> LatestIncidents(size_t count) const;
};

}  // namespace holdfast::engine
