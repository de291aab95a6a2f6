// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/job_history.h"

#include <algorithm>
#include <iterator>
#include <string>

#include "server/fleet/job_slots.h"
#include "src/base/features.h"
#include "src/engine/api/hold_id.h"

namespace holdfast::server {
namespace {

using engine::HistoryEvent;

// The CLI has one owner for each run, and may ask several times. Only its last response counts.
bool WasRetried(const HistoryEvent& refusal, const std::vector<HistoryEvent>& events) {
  if (refusal.actor != kRunClientName && refusal.actor != kHoldClientName) return false;
  return std::ranges::any_of(events, [&](const HistoryEvent& other) {
    if (other.fingerprint != refusal.fingerprint) return false;
    return other.kind != HistoryEvent::Kind::kRefused || &other > &refusal;
  });
}

// Oldest first.
std::vector<HistoryEvent> StoredJobEvents(const KeyName& name, const FleetView& view) {
  std::vector<HistoryEvent> events;
  for (const std::string& entry : JobEventEntriesOf(name)) {
    const auto stored = view.history.find(entry);
    if (stored == view.history.end()) continue;
    std::ranges::copy_if(stored->second, std::back_inserter(events),
                         [&](const HistoryEvent& event) { return event.name == name; });
  }
  std::ranges::stable_sort(events, {}, &HistoryEvent::at);
  return events;
}

// Two daemons may have recorded the start and the end, each by its own clock.
void PutEndsAfterStarts(std::vector<HistoryEvent>& events) {
  for (const HistoryEvent& start : events) {
    if (start.kind != HistoryEvent::Kind::kGranted || !engine::IsJobHold(start.hold_id)) continue;
    for (HistoryEvent& end : events) {
      if (end.kind == start.kind || end.hold_id != start.hold_id || end.at > start.at) continue;
      end.at = start.at + absl::Nanoseconds(1);
    }
  }
}

}  // namespace

void AddJobEvents(const KeyName& name, const FleetView& view, std::vector<HistoryEvent>& events) {
  using Kind = HistoryEvent::Kind;
  const auto find = [&events](Kind kind, const SharedText& hold_id) {
    return std::ranges::find_if(events, [&](const HistoryEvent& event) {
      return event.kind == kind && event.hold_id == hold_id;
    });
  };
  const std::vector<HistoryEvent> stored = StoredJobEvents(name, view);
  for (const HistoryEvent& event : stored) {
    if (event.kind == Kind::kRefused) {
      if (!WasRetried(event, stored)) events.push_back(event);
    } else if (const auto known = find(event.kind, event.hold_id); known != events.end()) {
      if (known->client == nullptr) known->client = event.client;
    } else {
      events.push_back(event);
    }
  }
  // A hold counts as abandoned until its loss is confirmed.
  for (const HistoryEvent& loss : stored) {
    const auto abandoned =
        loss.kind == Kind::kLost ? find(Kind::kAbandoned, loss.hold_id) : events.end();
    if (abandoned != events.end()) events.erase(abandoned);
  }
  PutEndsAfterStarts(events);
}

}  // namespace holdfast::server
