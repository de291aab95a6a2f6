// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/watch/hold_ledger.h"

#include <algorithm>

#include "absl/container/flat_hash_map.h"
#include "src/base/limits.h"

namespace holdfast::redis {
namespace {

// A hold's key is read this long after its deadline.
constexpr absl::Duration kAfterEnd = absl::Milliseconds(100);
// Events arrive on another connection than the response to a read.
constexpr absl::Duration kNewsDelay = absl::Milliseconds(500);
// A read that gets no response is repeated.
constexpr absl::Duration kLookAgain = absl::Seconds(2);

KeyNews LossOf(KeyNews news) {
  news.kind = KeyNews::Kind::kLost;
  news.reason = LossReason::kLeaseExpired;
  return news;
}

KeyNews LossOf(const KeyName& name, const HolderState& holder, int64_t token) {
  KeyNews news;
  news.kind = KeyNews::Kind::kLost;
  news.name = name;
  news.owner = holder.owner;
  news.hold_id = holder.hold_id;
  news.session = holder.session;
  news.mode = holder.mode;
  news.token = holder.token != 0 ? holder.token : token;
  news.note = holder.note;
  return news;
}

}  // namespace

std::vector<KeyNews> HoldLedger::Hear(const HeardNews& heard, BootTime now) {
  std::vector<KeyNews> lost = HearFromElsewhere(heard, now);
  if (heard.news.kind == KeyNews::Kind::kGranted) {
    Add(LossOf(heard.news), now + heard.news.lease + kAfterEnd);
  }
  return lost;
}

std::vector<KeyNews> HoldLedger::HearFromElsewhere(const HeardNews& heard, BootTime now) {
  std::vector<KeyNews> lost;
  const KeyNews& news = heard.news;
  if (news.kind == KeyNews::Kind::kWaiting) return lost;
  Forget(news.hold_id);
  if (news.kind != KeyNews::Kind::kGranted) {
    NoteEnded(news.hold_id, now);
    return lost;
  }
  if (heard.key_was_free) {
    if (const auto it = of_key_.find(news.name); it != of_key_.end()) {
      const std::vector<std::string> ended = it->second;
      for (const std::string& id : ended) {
        if (holds_.at(id).doubted) continue;
        lost.push_back(holds_.at(id).lost);
        Forget(id);
      }
    }
  }
  return lost;
}

void HoldLedger::See(const KeyReport& report, BootTime now) {
  absl::flat_hash_map<absl::string_view, const HolderState*> there;
  for (const HolderState& holder : report.holders) {
    if (!holder.foreign) there[holder.hold_id] = &holder;
  }
  if (const auto it = of_key_.find(report.name); it != of_key_.end()) {
    const bool all_seen = report.holds <= report.holders.size();
    for (const std::string& id : it->second) {
      Entry& entry = holds_.at(id);
      if (there.contains(id) || !entry.looked_for || entry.gone || !all_seen) continue;
      entry.gone = true;
      Move(id, entry, now + kNewsDelay);
    }
  }
  for (const auto& [id, holder] : there) {
    if (ended_.contains(id)) continue;
    Add(LossOf(report.name, *holder, report.token), now + holder->expires_in + kAfterEnd);
  }
}

HoldLedger::Due HoldLedger::TakeDue(BootTime now, size_t max) {
  Due due;
  while (NextDue() <= now && due.look_at.size() < max && due.lost.size() < max) {
    const std::string id = due_.begin()->second;
    Entry& entry = holds_.at(id);
    if (entry.gone) {
      due.gap = due.gap || entry.doubted;
      if (!entry.doubted) due.lost.push_back(entry.lost);
      Forget(id);
      continue;
    }
    if (due.look_at.empty() || due.look_at.back() != entry.lost.name) {
      due.look_at.push_back(entry.lost.name);
    }
    entry.looked_for = true;
    Move(id, entry, now + kLookAgain);
  }
  return due;
}

void HoldLedger::Doubt(BootTime now) {
  for (const auto& [due, id] : std::exchange(due_, {})) {
    Entry& entry = holds_.at(id);
    entry.doubted = true;
    if (!entry.gone) entry.due = std::min(due, now);
    due_.insert({entry.due, id});
  }
}

bool HoldLedger::full() const { return holds_.size() >= limits::kTrackedHolds; }

void HoldLedger::Retain(const std::function<bool(const KeyName&)>& wanted) {
  std::vector<std::string> others;
  for (const auto& [due, id] : due_) {
    if (!wanted(holds_.at(id).lost.name)) others.push_back(id);
  }
  for (const std::string& id : others) Forget(id);
}

void HoldLedger::Clear() {
  holds_.clear();
  of_key_.clear();
  due_.clear();
  ended_.clear();
  ended_at_.clear();
}

void HoldLedger::NoteEnded(const std::string& hold_id, BootTime now) {
  if (ended_.insert(hold_id)) ended_at_.push_back({now, hold_id});
  while (!ended_at_.empty() &&
         (ended_at_.front().first + kLookAgain < now || ended_at_.size() > limits::kTrackedHolds)) {
    ended_.erase(ended_at_.front().second);
    ended_at_.pop_front();
  }
}

void HoldLedger::Add(KeyNews lost, BootTime due) {
  if (const auto it = holds_.find(lost.hold_id); it != holds_.end()) {
    it->second.looked_for = it->second.gone = it->second.doubted = false;
    return Move(it->first, it->second, due);
  }
  if (full()) return;
  of_key_[lost.name].push_back(lost.hold_id);
  due_.insert({due, lost.hold_id});
  std::string id = lost.hold_id;
  holds_[std::move(id)] = Entry{.lost = std::move(lost), .due = due};
}

void HoldLedger::Move(const std::string& hold_id, Entry& entry, BootTime due) {
  due_.erase({entry.due, hold_id});
  entry.due = due;
  due_.insert({due, hold_id});
}

void HoldLedger::Forget(const std::string& hold_id) {
  const auto it = holds_.find(hold_id);
  if (it == holds_.end()) return;
  const auto key = of_key_.find(it->second.lost.name);
  std::erase(key->second, hold_id);
  if (key->second.empty()) of_key_.erase(key);
  due_.erase({it->second.due, hold_id});
  holds_.erase(it);
}

}  // namespace holdfast::redis
