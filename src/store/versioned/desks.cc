// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/desks.h"

#include <algorithm>

#include "src/store/table/record_rules.h"

namespace holdfast::versioned {
namespace {

// What is held for longer is watched, to hear at once where others end it.
constexpr absl::Duration kWatchAfter = absl::Milliseconds(300);

}  // namespace

Desk& Desks::DeskOf(const KeyName& name) {
  std::unique_ptr<Desk>& desk = desks_[name];
  if (desk == nullptr) {
    desk = std::make_unique<Desk>();
    desk->name = name;
  }
  return *desk;
}

void Desks::PutAside(Desk& desk) {
  if (!desk.idle()) return;
  const BootTime now = clock_->Now();
  const bool leftover = desk.state.empty() && desk.version.exists() && !desk.no_lock;
  const bool own = !desk.granted.empty() || desk.looked_after;
  if (desk.remembered) --remembered_;
  desk.remembered = false;
  if (desk.watched && !desk.subscribed && desk.granted.empty()) {
    desk.watched = false;
    service_->Unwatch(desk.name);
  }
  if (leftover) return SetAlarm(desk, now);
  if (own && desk.state.record.has_value()) {
    const BootTime due = table::DueOf(*desk.state.record);
    const bool unwatched = !desk.granted.empty() && !desk.watched;
    return SetAlarm(desk, unwatched ? std::min(due, now + kWatchAfter) : due);
  }
  if (desk.subscribed) return SetAlarm(desk, BootTime::Infinite());
  if (!desk.version.exists() || remembered_ >= limits::kTrackedHolds) return Forget(desk);
  // Whoever asks again shall not count the same leases from the beginning.
  ++remembered_;
  desk.remembered = true;
  SetAlarm(desk, now + KeepFor(desk.state, now) + limits::kLineExpiry);
}

void Desks::Forget(Desk& desk) {
  if (desk.watched) service_->Unwatch(desk.name);
  SetAlarm(desk, BootTime::Infinite());
  if (desk.remembered) --remembered_;
  if (desk.looked_after && looked_after_ > 0) --looked_after_;
  desks_.erase(KeyName(desk.name));
}

void Desks::SetAlarm(Desk& desk, BootTime at) {
  if (desk.alarm == at) return;
  if (!desk.alarm.is_infinite()) alarms_.erase({desk.alarm, desk.name});
  desk.alarm = at;
  if (!at.is_infinite()) alarms_.insert({at, desk.name});
}

Desk* Desks::Find(const KeyName& name) const {
  const auto it = desks_.find(name);
  return it == desks_.end() ? nullptr : it->second.get();
}

Desk* Desks::TakeDue(BootTime now) {
  if (next_alarm() > now) return nullptr;
  Desk& desk = DeskOf(alarms_.begin()->second);
  SetAlarm(desk, BootTime::Infinite());
  return &desk;
}

void Desks::LookAfter(Desk& desk) {
  if (!std::exchange(desk.looked_after, true)) ++looked_after_;
}

void Desks::StopLookingAfter(const std::vector<WatchOp>& except) {
  looked_after_ = 0;
  for (const auto& entry : desks_) {
    Desk& desk = *entry.second;
    const auto covers = [&](const WatchOp& watch) { return watch.Covers(desk.name); };
    desk.looked_after = desk.looked_after && std::ranges::any_of(except, covers);
    if (desk.looked_after) ++looked_after_;
  }
}

void Desks::OnDataLost() {
  for (const auto& [name, desk] : desks_) {
    desk->version = {};
    desk->state = {};
    desk->no_lock = false;
  }
}

void Desks::OnServiceDown() {
  StopLookingAfter();
  for (const auto& [name, desk] : desks_) {
    desk->subscribed = desk->watched = false;
    desk->as_of = 0;  // a restored or emptied service comes back with lower revisions
  }
}

}  // namespace holdfast::versioned
