// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/wakeups.h"

#include <algorithm>

#include "absl/container/flat_hash_set.h"
#include "src/store/table/record_rules.h"

namespace holdfast::versioned {
namespace {

// Whether a new owner could join the current holders.
bool CanBeJoined(const KeyState& state, BootTime now) {
  return state.record.has_value() && !state.record->holds.empty() &&
         table::HasRoom(*state.record, state.record->mode) && state.record->writer_until <= now;
}

// Whether an entry has left the wait queue, so that it may be another waiter's turn.
bool HasAdvanced(const table::KeyLines::Line& before, const table::KeyLines::Line& after) {
  const auto place = &table::QueueEntry::place;
  return std::ranges::mismatch(before, after, {}, place, place).in1 != before.end();
}

// How many more owners may fit. An owner with several holds makes it too low, but never 0.
size_t RoomIn(const table::KeyRecord& record) {
  if (!table::HasRoom(record, record.mode)) return 0;
  if (!RulesOf(record.mode).limited) return SIZE_MAX;
  const size_t taken = record.holds.size() + record.kept_permits.size();
  return taken < record.limit ? record.limit - taken : 1;
}

}  // namespace

bool ShouldWakeWaiters(const KeyState& before, const KeyState& after, BootTime now) {
  if (!after.record.has_value()) return true;
  const bool has_room = table::HasRoom(*after.record, after.record->mode);
  if (has_room && HasAdvanced(before.line, after.line)) return true;
  if (after.record->holds.empty()) return !after.record->reserved.empty();
  return CanBeJoined(after, now) &&
         (!CanBeJoined(before, now) || before.record->holds.size() != after.record->holds.size());
}

absl::string_view ClaimantOf(const KeyState& state, BootTime now) {
  if (!CanBeJoined(state, now))
    return state.record.has_value() ? state.record->reserved.view() : "";
  for (const table::QueueEntry& waiter : state.line) {
    if (std::ranges::count(state.passed_over, waiter.place.daemon) == 0)
      return waiter.place.daemon.view();
  }
  return "";
}

std::vector<SharedText> LaterDaemons(const KeyState& state) {
  if (!state.record.has_value() || state.line.empty()) return {};
  // A daemon that was passed over has to try again before it gets another turn.
  absl::flat_hash_set<SharedText> seen(state.passed_over.begin(), state.passed_over.end());
  seen.insert(state.record->reserved);
  size_t room = RoomIn(*state.record);
  std::vector<SharedText> later;
  for (const table::QueueEntry& waiter : state.line) {
    if (!seen.insert(waiter.place.daemon).second) continue;
    if (room == 0) later.push_back(waiter.place.daemon);
    if (room > 0) --room;
  }
  return later;
}

}  // namespace holdfast::versioned
