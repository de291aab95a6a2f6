// SPDX-License-Identifier: Apache-2.0
#include "src/engine/telemetry/history.h"

#include <algorithm>
#include <utility>

namespace holdfast::engine {
namespace {

// The end of a session's hold stands for its grant too, which halves the cost of recording.
void AddWithGrant(const HistoryEvent& event, std::vector<HistoryEvent>& to) {
  if (!event.granted.is_infinite()) {
    HistoryEvent& grant = to.emplace_back(event);
    grant.kind = HistoryEvent::Kind::kGranted;
    grant.at = std::exchange(grant.granted, BootTime::Infinite());
  }
  to.push_back(event);
}

// A hold counts as abandoned until its loss is confirmed.
bool IsSuperseded(const HistoryEvent& event, const std::vector<HistoryEvent>& others) {
  return event.kind == HistoryEvent::Kind::kAbandoned &&
         std::ranges::any_of(others, [&](const HistoryEvent& other) {
           return other.kind == HistoryEvent::Kind::kLost && other.hold_id == event.hold_id;
         });
}

void AddLatestOf(const KeyName& name, const EventRing& ring, std::vector<HistoryEvent>& to) {
  std::vector<uint64_t> newest_first;
  for (uint64_t number = ring.end(); number > ring.begin(); --number) {
    if (ring[number - 1].name != name || IsSuperseded(ring[number - 1], to)) continue;
    newest_first.push_back(number - 1);
    if (newest_first.size() == History::kMaxEventsOfKey) break;
  }
  for (auto it = newest_first.rbegin(); it != newest_first.rend(); ++it) {
    AddWithGrant(ring[*it], to);
  }
}

// Within one instant, events without a token are the cause, and tokens grow in grant order.
void SortByTime(std::vector<HistoryEvent>& events) {
  std::stable_sort(events.begin(), events.end(), [](const HistoryEvent& a, const HistoryEvent& b) {
    return std::pair(a.at, a.token) < std::pair(b.at, b.token);
  });
}

}  // namespace

std::vector<HistoryEvent> History::Of(const KeyName& name, std::vector<HistoryEvent> open) const {
  std::vector<HistoryEvent> events;
  AddLatestOf(name, incidents, events);
  AddLatestOf(name, routine, events);
  std::move(open.begin(), open.end(), std::back_inserter(events));
  if (events.empty()) return events;
  SortByTime(events);
  const BootTime first = events.front().at;
  for (uint64_t number = store.begin(); number < store.end(); ++number) {
    if (store[number].at > first) events.push_back(store[number]);
  }
  SortByTime(events);
  return events;
}

std::vector<HistoryEvent> History::LatestIncidents(size_t count) const {
  std::vector<HistoryEvent> events;
  for (uint64_t number = store.begin(); number < store.end(); ++number) {
    events.push_back(store[number]);
  }
  const uint64_t first = incidents.end() - std::min(count, incidents.end() - incidents.begin());
  for (uint64_t number = first; number < incidents.end(); ++number) {
    events.push_back(incidents[number]);
  }
  SortByTime(events);
  return events;
}

}  // namespace holdfast::engine
