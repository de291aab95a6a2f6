// SPDX-License-Identifier: Apache-2.0
//
// What the store does without being asked: it drops what is over where it has to, gives signs of
// life while its waiters stand in lines, and looks out for ends that nobody would tell.
#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/store/table/record_rules.h"
#include "src/store/versioned/versioned_store_impl.h"

namespace holdfast::versioned {
namespace {

constexpr size_t kAlarmsPerTurn = 256;
// The loop's timers stand still while the machine sleeps, so none is longer than that.
constexpr absl::Duration kLongestTimer = absl::Seconds(1);

}  // namespace

void VersionedStore::SetAlarm(Desk& desk, BootTime at) {
  if (desk.alarm == at) return;
  if (!desk.alarm.is_infinite()) alarms_.erase({desk.alarm, desk.name});
  desk.alarm = at;
  if (!at.is_infinite()) alarms_.insert({at, desk.name});
}

void VersionedStore::Forget(Desk& desk) {
  if (desk.watched) service_->Unwatch(desk.name);
  SetAlarm(desk, BootTime::Infinite());
  if (desk.remembered) --remembered_;
  if (desk.looked_after && looked_after_ > 0) --looked_after_;
  desks_.erase(KeyName(desk.name));
}

void VersionedStore::ArmTimer() {
  if (timer_ == nullptr) return;
  const BootTime now = clock_->Now();
  BootTime next = subscriptions_ > 0 ? next_beat_ : BootTime::Infinite();
  if (listening_) next = std::min(next, next_listen_);
  if (!alarms_.empty()) next = std::min(next, alarms_.begin()->first);
  if (!next.is_infinite()) timer_->Set(std::min(next - now, kLongestTimer));
}

void VersionedStore::OnTimer() {
  const BootTime now = clock_->Now();
  for (size_t i = 0; i < kAlarmsPerTurn && !alarms_.empty(); ++i) {
    const auto [at, due] = *alarms_.begin();
    if (at > now) break;
    Desk& desk = DeskOf(due);
    SetAlarm(desk, BootTime::Infinite());
    if (!desk.idle()) continue;
    if (desk.remembered || !up_) {
      Forget(desk);
      continue;
    }
    const bool is_held = desk.state.record.has_value() && table::DueOf(*desk.state.record) > now;
    if (is_held && !desk.granted.empty() && !desk.watched) {
      WatchRecord(desk);
      PutAside(desk);
      continue;
    }
    desk.waiting.push_back({{.id = 0, .op = InspectOp{desk.name}}, false});
    Work(desk);
  }
  MindBeats(now);
  KeepListening(now);
  service_->Flush();
  ArmTimer();
}

void VersionedStore::MindBeats(BootTime now) {
  if (!up_ || subscriptions_ == 0 || now < next_beat_) return;
  next_beat_ = now + kSignInterval;
  if (!signs_.own().empty()) service_->Beat(signs_.own());
  service_->ReadBeats([this](const std::vector<std::pair<std::string, int64_t>>& signs) {
    if (!signs.empty()) signs_.Note(signs, clock_->Now());
  });
}

// Other daemons stop publishing events when the service forgets that this one listens.
void VersionedStore::KeepListening(BootTime now) {
  if (!listening_ || now < next_listen_) return;
  next_listen_ = now + limits::kWatchRefresh;
  service_->Listen([](const Reply& /*reply*/) {});  // the next refresh makes up for a failure
}

void VersionedStore::LookThrough(const std::string& ns, const std::string& prefix,
                                 const std::string& cursor) {
  service_->List(ns, prefix, cursor, [this, ns, prefix](const Page& page) {
    if (page.failed || !listening_) return;
    for (const auto& [name, snapshot] : page.records) {
      if (looked_after_ >= limits::kTrackedHolds) return;
      Desk& desk = DeskOf(name);
      looked_after_ += desk.looked_after ? 0 : 1;
      desk.looked_after = true;
      if (!desk.idle()) continue;
      Learn(desk, snapshot);
      PutAside(desk);
    }
    if (!page.next_cursor.empty()) LookThrough(ns, prefix, page.next_cursor);
  });
}

void VersionedStore::LookOutFor(const KeyNews& news) {
  const auto it = desks_.find(news.name);
  if (news.kind == KeyNews::Kind::kGranted) {
    if (it != desks_.end() && it->second->looked_after) return;
    if (looked_after_ >= limits::kTrackedHolds) return;
    Desk& desk = DeskOf(news.name);
    ++looked_after_;
    desk.looked_after = true;
    if (desk.idle()) SetAlarm(desk, std::min(desk.alarm, clock_->Now() + news.lease));
  } else if (news.kind != KeyNews::Kind::kWaiting && it != desks_.end()) {
    Desk& desk = *it->second;
    const bool for_that_only = desk.looked_after && desk.granted.empty() && !desk.subscribed;
    if (for_that_only && desk.idle() && RulesOf(news.mode).alone) Forget(desk);
  }
}

}  // namespace holdfast::versioned
