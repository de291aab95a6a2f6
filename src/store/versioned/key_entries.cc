// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/key_entries.h"

#include <algorithm>

#include "src/store/table/record_rules.h"

namespace holdfast::versioned {
namespace {

// A key that is held for longer is watched, so that a forced release is noticed at once.
constexpr absl::Duration kWatchAfter = absl::Milliseconds(300);

}  // namespace

KeyEntry& KeyEntries::FindOrAdd(const KeyName& name) {
  std::unique_ptr<KeyEntry>& entry = entries_[name];
  if (entry == nullptr) {
    entry = std::make_unique<KeyEntry>();
    entry->name = name;
  }
  return *entry;
}

void KeyEntries::KeepOrForget(KeyEntry& entry) {
  if (!entry.idle()) return;
  const BootTime now = clock_->Now();
  const bool leftover = entry.state.empty() && entry.version.exists() && !entry.wrong_type;
  const bool own = !entry.granted.empty() || entry.tracked;
  if (entry.cached) --cached_;
  entry.cached = false;
  if (entry.watched && !entry.subscribed && entry.granted.empty()) {
    entry.watched = false;
    service_->Unwatch(entry.name);
  }
  if (leftover) return SetAlarm(entry, now);
  if (own && entry.state.record.has_value()) {
    const BootTime due = table::DueOf(*entry.state.record);
    const bool unwatched = !entry.granted.empty() && !entry.watched;
    return SetAlarm(entry, unwatched ? std::min(due, now + kWatchAfter) : due);
  }
  if (entry.subscribed) return SetAlarm(entry, BootTime::Infinite());
  if (!entry.version.exists() || cached_ >= limits::kTrackedHolds) return Forget(entry);
  // A later request must not count the same leases from the start.
  ++cached_;
  entry.cached = true;
  SetAlarm(entry, now + KeepFor(entry.state, now) + limits::kLineExpiry);
}

void KeyEntries::Forget(KeyEntry& entry) {
  if (entry.watched) service_->Unwatch(entry.name);
  SetAlarm(entry, BootTime::Infinite());
  if (entry.cached) --cached_;
  if (entry.tracked && tracked_ > 0) --tracked_;
  entries_.erase(KeyName(entry.name));
}

void KeyEntries::SetAlarm(KeyEntry& entry, BootTime at) {
  if (entry.alarm == at) return;
  if (!entry.alarm.is_infinite()) alarms_.erase({entry.alarm, entry.name});
  entry.alarm = at;
  if (!at.is_infinite()) alarms_.insert({at, entry.name});
}

KeyEntry* KeyEntries::Find(const KeyName& name) const {
  const auto it = entries_.find(name);
  return it == entries_.end() ? nullptr : it->second.get();
}

KeyEntry* KeyEntries::PopDue(BootTime now) {
  if (next_alarm() > now) return nullptr;
  KeyEntry& entry = FindOrAdd(alarms_.begin()->second);
  SetAlarm(entry, BootTime::Infinite());
  return &entry;
}

void KeyEntries::Track(KeyEntry& entry) {
  if (!std::exchange(entry.tracked, true)) ++tracked_;
}

void KeyEntries::StopTracking(const std::vector<WatchOp>& except) {
  tracked_ = 0;
  for (const auto& named : entries_) {
    KeyEntry& entry = *named.second;
    const auto covers = [&](const WatchOp& watch) { return watch.Covers(entry.name); };
    entry.tracked = entry.tracked && std::ranges::any_of(except, covers);
    if (entry.tracked) ++tracked_;
  }
}

void KeyEntries::OnDataLost() {
  for (const auto& [name, entry] : entries_) {
    entry->version = {};
    entry->state = {};
    entry->wrong_type = false;
  }
}

void KeyEntries::OnServiceDown() {
  StopTracking();
  for (const auto& [name, entry] : entries_) {
    entry->subscribed = entry->watched = false;
    entry->as_of = 0;  // a restored or emptied service comes back with lower revisions
  }
}

}  // namespace holdfast::versioned
