// SPDX-License-Identifier: Apache-2.0
#include "src/store/table/key_line.h"

#include <iterator>

#include "src/base/limits.h"

namespace holdfast::table {

void KeyLine::Enter(const Place& place, BootTime since) {
  const auto [own, is_new] = by_daemon_[place.daemon].try_emplace(place.number);
  if (!is_new) return;
  auto at = order_.end();
  while (at != order_.begin() && std::prev(at)->since > since) --at;
  own->second = order_.insert(at, {place, since});
}

void KeyLine::Leave(const Place& place) {
  const auto daemon = by_daemon_.find(place.daemon);
  if (daemon == by_daemon_.end()) return;
  const auto own = daemon->second.find(place.number);
  if (own != daemon->second.end()) Erase(daemon, own, std::next(own));
}

void KeyLine::LeaveAll(const SharedText& daemon) {
  const auto it = by_daemon_.find(daemon);
  if (it != by_daemon_.end()) Erase(it, it->second.begin(), it->second.end());
}

void KeyLine::LeaveAllOf(const std::function<bool(const SharedText& daemon)>& which) {
  for (auto it = by_daemon_.begin(); it != by_daemon_.end();) {
    const auto daemon = it++;
    if (which(daemon->first)) Erase(daemon, daemon->second.begin(), daemon->second.end());
  }
}

void KeyLine::LeaveUpTo(const Place& last) {
  const auto daemon = by_daemon_.find(last.daemon);
  if (daemon == by_daemon_.end()) return;
  Numbers& numbers = daemon->second;
  Erase(daemon, numbers.upper_bound(0), numbers.upper_bound(last.number));
}

void KeyLine::Erase(absl::flat_hash_map<SharedText, Numbers>::iterator daemon,
                    Numbers::iterator from, Numbers::iterator to) {
  for (auto own = from; own != to; ++own) order_.erase(own->second);
  daemon->second.erase(from, to);
  if (daemon->second.empty()) by_daemon_.erase(daemon);
}

void KeyLines::Enter(const KeyName& name, const Place& place, BootTime since) {
  lines_[name].Enter(place, since);
}

void KeyLines::Leave(const KeyName& name, const Place& place) {
  Change(name, [&](KeyLine& line) { line.Leave(place); });
}

void KeyLines::LeaveAll(const KeyName& name, const SharedText& daemon) {
  Change(name, [&](KeyLine& line) { line.LeaveAll(daemon); });
}

void KeyLines::Served(const KeyName& name, const Place& place) {
  Change(name, [&](KeyLine& line) { line.LeaveUpTo(place); });
}

void KeyLines::Change(const KeyName& name, const std::function<void(KeyLine&)>& change) {
  const auto it = lines_.find(name);
  if (it == lines_.end()) return;
  change(it->second);
  if (it->second.empty()) lines_.erase(it);
}

void KeyLines::DropDead(const KeyName& name, BootTime now) {
  const auto is_dead = [&](const SharedText& daemon) {
    const auto heartbeat = heartbeats_.find(daemon);
    return heartbeat == heartbeats_.end() || heartbeat->second.at + limits::kDaemonSilence <= now;
  };
  Change(name, [&](KeyLine& line) { line.LeaveAllOf(is_dead); });
}

std::vector<Place> KeyLines::FirstWaiters(const KeyName& name, size_t max, BootTime now) {
  DropDead(name, now);
  const auto it = lines_.find(name);
  if (it == lines_.end()) return {};
  std::vector<Place> entries;
  for (const QueueEntry& entry : it->second.entries()) {
    if (entries.size() == max) break;
    entries.push_back(entry.place);
  }
  return entries;
}

const QueueEntry* KeyLines::FirstEntry(const KeyName& name, BootTime now) {
  if (lines_.empty()) return nullptr;
  DropDead(name, now);
  const auto it = lines_.find(name);
  if (it == lines_.end()) return nullptr;
  for (const QueueEntry& entry : it->second.entries()) {
    if (!heartbeats_.at(entry.place.daemon).passed_over) return &entry;
  }
  return nullptr;
}

KeyLines::Line KeyLines::LineOf(const KeyName& name) const {
  const auto it = lines_.find(name);
  if (it == lines_.end()) return {};
  return {it->second.entries().begin(), it->second.entries().end()};
}

void KeyLines::Restore(const KeyName& name, const Line& line) {
  lines_.erase(name);
  for (const QueueEntry& entry : line) Enter(name, entry.place, entry.since);
}

bool KeyLines::IsPassedOver(const SharedText& daemon) const {
  const auto it = heartbeats_.find(daemon);
  return it != heartbeats_.end() && it->second.passed_over;
}

bool KeyLines::HasAny(const KeyName& name, const SharedText& daemon) const {
  const auto it = lines_.find(name);
  return it != lines_.end() && it->second.HasAny(daemon);
}

}  // namespace holdfast::table
