// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/job_history.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "server/fleet/job_slots.h"
#include "src/base/features.h"
#include "src/engine/api/hold_id.h"

namespace holdfast::server {
namespace {

using engine::HistoryEvent;

// Runs before this time may have been pushed out.
BootTime RunsKnownSince(const KeyName& name, const FleetView& view) {
  BootTime since;
  for (const JobSlot& slot : JobSlotsOf(name)) {
    if (!view.full_history.contains(slot.runs_entry())) continue;
    const std::vector<HistoryEvent>& runs = view.history.at(slot.runs_entry());
    const auto oldest = std::ranges::find(runs, name, &HistoryEvent::name);
    if (oldest != runs.end()) since = std::max(since, oldest->at);
  }
  return since;
}

// The CLI has one owner for each run, and may ask several times. Only its last response counts.
bool MayBeRetried(const HistoryEvent& refusal, const std::vector<HistoryEvent>& events,
                  BootTime runs_known_since) {
  if (refusal.actor != kRunClientName && refusal.actor != kHoldClientName) return false;
  const bool is_busy =
      refusal.not_acquired == static_cast<uint8_t>(engine::NotAcquiredReason::kBusy);
  if (is_busy && refusal.at < runs_known_since) return true;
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

// A refusal with a hold id says that the hold was returned unused, and replaces its other events.
void DropUnusedHolds(std::vector<HistoryEvent>& stored, std::vector<HistoryEvent>& others) {
  std::vector<SharedText> unused;
  for (HistoryEvent& event : stored) {
    if (event.kind != HistoryEvent::Kind::kRefused || event.hold_id.empty()) continue;
    unused.push_back(std::exchange(event.hold_id, {}));
    event.token = 0;
    event.granted = BootTime::Infinite();
  }
  const auto is_unused = [&](const HistoryEvent& event) {
    return std::ranges::count(unused, event.hold_id) > 0;
  };
  std::erase_if(stored, is_unused);
  std::erase_if(others, is_unused);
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
  std::vector<HistoryEvent> stored = StoredJobEvents(name, view);
  DropUnusedHolds(stored, events);
  const BootTime runs_known_since = RunsKnownSince(name, view);
  for (const HistoryEvent& event : stored) {
    if (event.kind == Kind::kRefused) {
      if (!MayBeRetried(event, stored, runs_known_since)) events.push_back(event);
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
