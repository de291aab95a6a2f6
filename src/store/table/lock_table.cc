// SPDX-License-Identifier: Apache-2.0
#include "src/store/table/lock_table.h"

#include <algorithm>
#include <string>
#include <type_traits>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "src/base/epoch.h"
#include "src/base/limits.h"
#include "src/store/table/op_memory.h"
#include "src/store/table/record_rules.h"

namespace holdfast::table {

using Result = decltype(StoreReply::result);

namespace {

constexpr size_t kLatestNames = 2048;

Result NoResponse() { return Failure(StoreFailureKind::kOther, "this operation has no response"); }

Result WrongType() {
  return Failure(StoreFailureKind::kWrongType, "the data under the key is not a lock");
}

// The key whose lock the operation uses; null if it uses none, or only a wait queue.
template <typename Op>
const KeyName* LockOf(const Op& op) {
  if constexpr (requires { op.hold; }) {
    return &op.hold.name;
  } else if constexpr (std::is_same_v<Op, ForceOp> || std::is_same_v<Op, InspectOp>) {
    return &op.name;
  } else {
    return nullptr;
  }
}

enum class Effect { kReleases, kUnchanged, kLeftToOthers };

Effect EffectOn(const HoldRecord& hold, const ReleaseOp& op) {
  const bool known = Remembers(hold, op.op_id);
  if (op.kind == ReleaseKind::kOne) {
    const bool maybe_done = op.repeated && MayHaveForgotten(hold);
    return known || maybe_done ? Effect::kUnchanged : Effect::kReleases;
  }
  if (op.kind == ReleaseKind::kAll) return Effect::kReleases;
  if (!known) return Effect::kUnchanged;
  if (hold.count == 1 && hold.epoch != kFixedEpoch && hold.hold_id != op.hold.hold_id)
    return Effect::kLeftToOthers;
  return BelongsTo(hold, op.op_id, op.hold.hold_id) ? Effect::kReleases : Effect::kLeftToOthers;
}

// Releases one count that is not the last.
void ReleaseOneCount(HoldRecord& hold, const ReleaseOp& op) {
  --hold.count;
  if (op.kind == ReleaseKind::kUndo) {
    Forget(hold, op.op_id);
  } else {
    Remember(hold, op.op_id, hold.hold_id);
  }
}

KeyNews::Kind EndOfRelease(ReleaseKind kind) {
  if (kind == ReleaseKind::kUndo) return KeyNews::Kind::kUndone;
  return kind == ReleaseKind::kAll ? KeyNews::Kind::kLost : KeyNews::Kind::kReleased;
}

}  // namespace

LockTable::LockTable(TokenSource* tokens, TableObserver* observer)
    : tokens_(tokens), observer_(observer) {}

StoreReply LockTable::Apply(const StoreRequest& request, BootTime now, bool followed) {
  followed_ = followed;
  handoff_deferred_ = std::exchange(defers_handoff_, false);
  StoreReply reply;
  reply.id = request.id;
  reply.result = std::visit(
      [&](const auto& op) {
        const KeyName* const lock = LockOf(op);
        const bool other =
            lock != nullptr && !wrong_type_keys_.empty() && wrong_type_keys_.contains(*lock);
        return other ? WrongType() : Do(op, now);
      },
      request.op);
  return reply;
}

Result LockTable::Do(const ReleaseOp& op, BootTime now) {
  const HoldRef& ref = op.hold;
  KeyRecord* const record = ExpireAndFind(ref.name, now);
  // An acquire whose response was lost does not know which hold it reentered.
  const HoldRecord* const found = FindHold(record, ref, /*any_id=*/op.kind == ReleaseKind::kUndo);
  if (found == nullptr) return GoneFrom(record, ref.owner);
  const Effect effect = EffectOn(*found, op);
  if (effect != Effect::kReleases) {
    Released as_it_was;
    as_it_was.owner_count = CountOf(record, ref.owner);
    as_it_was.hold_count = found->count;
    as_it_was.unchanged = effect == Effect::kUnchanged;
    return as_it_was;
  }

  BeginChange(ref.name);
  const size_t index = record->holds.IndexOf(*found);
  Released released;
  released.hold_count = op.kind == ReleaseKind::kAll ? 0 : found->count - 1;
  BootTime kept_until;
  if (released.hold_count == 0) {
    news_.Ended(EndOfRelease(op.kind), ref.name, *record, *found, LossReason::kSessionClosed);
    BootTime until = op.kind == ReleaseKind::kUndo ? BootTime() : found->min_until;
    if (op.kind == ReleaseKind::kAll) until = std::max(until, now + found->release_delay);
    if (op.timed_out) until = std::max(until, ProtectionOf(*record, *found));
    kept_until = EndHold(*record, index, until, now);
  } else {
    ReleaseOneCount(record->holds.Change(index), op);
  }
  released.owner_count = CountOf(record, ref.owner);
  const bool permit = RulesOf(record->mode).limited;
  if (permit ? released.owner_count == 0 : record->holds.empty()) {
    released.kept_for = std::max(kept_until - now, absl::ZeroDuration());
    released.freed = released.kept_for == absl::ZeroDuration();
  }
  EndChange(ref.name, now, /*permit_freed=*/permit && released.freed);
  defers_handoff_ = followed_ && Find(ref.name) == nullptr;
  if (!followed_) HandOff(ref.name, released, now);
  return released;
}

Result LockTable::Do(const RenewOp& op, BootTime now) {
  KeyRecord* const record = ExpireAndFind(op.hold.name, now);
  const HoldRecord* const hold = FindHold(record, op.hold, /*any_id=*/false);
  if (hold == nullptr) return GoneFrom(record, op.hold.owner);
  const BootTime max_hold_end = hold->max_hold_end;
  const BootTime deadline = Prolonged(*hold, op.lease, now);
  if (deadline != hold->deadline || hold->epoch != op.hold.epoch || op.agreed.has_value()) {
    BeginChange(op.hold.name);
    HoldRecord& changed = record->holds.Change(*hold);
    changed.deadline = deadline;
    changed.epoch = op.hold.epoch;
    if (op.agreed.has_value()) changed.count = op.agreed->count;
    if (op.agreed.has_value() && !RulesOf(record->mode).limited) {
      if (op.agreed->token != 0) record->token = op.agreed->token;
      record->token_is_open = false;
      tokens_->NoteUsed(op.agreed->token);
    }
    EndChange(op.hold.name, now);
  }
  return Renewed{.lease_remaining = deadline - now, .max_hold_remaining = max_hold_end - now};
}

Result LockTable::Do(const ForceOp& op, BootTime now) {
  Forced forced;
  KeyRecord* const record = ExpireAndFind(op.name, now);
  if (record == nullptr) return forced;
  const auto is_selected = [&](const HoldRecord& hold) {
    if (op.epoch.has_value() && hold.epoch > *op.epoch) return false;
    return op.hold_id.empty() || hold.hold_id == op.hold_id;
  };
  forced.holders = HoldersOf(*record, limits::kMaxHoldersInAnswer, now, is_selected);
  const bool shared = !std::all_of(record->holds.begin(), record->holds.end(), is_selected);
  BeginChange(op.name);
  BootTime over = now;
  for (size_t i = 0; i < record->holds.size(); ++i) {
    if (!is_selected(record->holds[i])) continue;
    HoldRecord& hold = record->holds.Change(i);
    forced.holds++;
    hold.deadline = std::min(hold.deadline, now + op.within);
    hold.max_hold_end = hold.deadline;
    Revoke(hold, op.reason);
    over = std::max({over, EndOf(hold), ProtectionOf(*record, hold)});
  }
  if (op.immediate) {
    for (const HoldRecord& hold : record->holds) {
      if (!is_selected(hold)) continue;
      news_.Ended(KeyNews::Kind::kLost, op.name, *record, hold, LossReason::kForced);
    }
    record->holds.RemoveIf(is_selected);
    if (op.hold_id.empty()) {
      record->kept_until = BootTime();
      record->kept_permits.clear();
    }
    over = now;
  }
  if (!shared) {
    over = std::max(over, record->kept_until);
    for (const BootTime kept : record->kept_permits) over = std::max(over, kept);
  }
  forced.over_in = over - now;
  EndChange(op.name, now, /*permit_freed=*/op.immediate && RulesOf(record->mode).limited);
  return forced;
}

Result LockTable::Do(const InspectOp& op, BootTime now) {
  const KeyRecord* const record = ExpireAndFind(op.name, now);
  KeyReport report = ReportOf(op.name, record != nullptr ? *record : KeyRecord(),
                              limits::kMaxHoldersInReport, now);
  report.line = lines_.FirstWaiters(op.name, limits::kMaxWaitersInReport, now);
  return report;
}

Result LockTable::Do(const ListOp& op, BootTime now) {
  SortLatestNames();
  const std::string& start = std::max(op.prefix, op.cursor);
  auto it = names_.lower_bound(KeyName{op.ns, start});
  if (it != names_.end() && it->key == op.cursor) ++it;  // it was on the previous page
  ListPage page;
  for (size_t seen = 0; it != names_.end() && it->ns == op.ns; ++it, ++seen) {
    if (!absl::StartsWith(it->key, op.prefix)) break;
    if (seen == limits::kKeysPerListStep) {
      page.next_cursor = std::prev(it)->key;
      break;
    }
    KeyReport report = ReportOf(*it, *Find(*it), limits::kMaxHoldersInAnswer, now);
    if (!report.free()) page.keys.push_back(std::move(report));
  }
  return page;
}

Result LockTable::Do(const WatchOp& /*op*/, BootTime /*now*/) {
  news_.Open();
  return Subscribed{};
}

Result LockTable::Do(const UnsubscribeOp& /*op*/, BootTime /*now*/) { return NoResponse(); }
Result LockTable::Do(const UnwatchOp& /*op*/, BootTime /*now*/) { return NoResponse(); }
Result LockTable::Do(const TellOp& /*op*/, BootTime /*now*/) { return NoResponse(); }
Result LockTable::Do(const ReclaimedOp& /*op*/, BootTime /*now*/) { return NoResponse(); }

size_t LockTable::DropExpired(BootTime now, size_t max) {
  size_t keys = 0;
  for (; keys < max && NextExpiry() <= now; ++keys) {
    ExpireAndFind(KeyName(expiries_.begin()->second), now);
  }
  return keys;
}

BootTime LockTable::NextExpiry() const {
  return expiries_.empty() ? BootTime::Infinite() : expiries_.begin()->first.first;
}

const KeyRecord* LockTable::Find(const KeyName& name) const {
  const auto it = entries_.find(name);
  return it != entries_.end() ? &it->second->record : nullptr;
}

void LockTable::Restore(const KeyName& name, std::optional<KeyRecord> record) {
  const auto it = entries_.find(name);
  if (it != entries_.end()) {
    expiries_.erase({it->second->due, it->second->number});
    kept_keys_ -= it->second->is_kept ? 1 : 0;
    Remove(it);
  }
  if (!record.has_value()) return;
  Entry& entry = *FindOrAdd(name).first;
  entry.record = *std::move(record);
  Index(name, entry);
}

std::pair<LockTable::Entry*, bool> LockTable::FindOrAdd(const KeyName& name) {
  const auto [it, is_new] = entries_.try_emplace(name);
  if (is_new) {
    it->second = std::make_unique<Entry>();
    it->second->number = ++last_number_;
    if (latest_names_.size() == kLatestNames) SortLatestNames();
    latest_names_.push_back(name);
  }
  return {it->second.get(), is_new};
}

void LockTable::SortLatestNames() {
  for (KeyName& name : latest_names_) {
    const auto it = entries_.find(name);
    if (it == entries_.end() || std::exchange(it->second->is_sorted, true)) continue;
    names_.insert(std::move(name));
  }
  latest_names_.clear();
}

void LockTable::Remove(Entries::iterator at) {
  if (at->second->is_sorted) names_.erase(at->first);
  entries_.erase(at);
}

KeyRecord* LockTable::ExpireAndFind(const KeyName& name, BootTime now) {
  const auto it = entries_.find(name);
  if (it == entries_.end()) return nullptr;
  if (it->second->due > now) return &it->second->record;

  KeyRecord& record = BeginChange(name);
  for (size_t i = record.holds.size(); i-- > 0;) {
    const HoldRecord& hold = record.holds[i];
    if (hold.deadline > now) continue;
    news_.Ended(KeyNews::Kind::kLost, name, record, hold);
    EndHold(record, i, std::max(EndOf(hold), ProtectionOf(record, hold)), now);
  }
  std::erase_if(record.kept_permits, [&](BootTime kept) { return kept <= now; });
  EndChange(name, now, /*permit_freed=*/RulesOf(record.mode).limited);
  const auto left = entries_.find(name);
  return left != entries_.end() ? &left->second->record : nullptr;
}

BootTime LockTable::ProtectionOf(const KeyRecord& record, const HoldRecord& hold) const {
  const int64_t token = RulesOf(record.mode).limited ? hold.number : record.token;
  return token < protected_token_ ? protected_until_ : BootTime();
}

KeyRecord& LockTable::BeginChange(const KeyName& name) {
  const auto [entry, is_new] = FindOrAdd(name);
  if (observer_ != nullptr) observer_->BeforeChange(name, is_new ? nullptr : &entry->record);
  if (!is_new) expiries_.erase({entry->due, entry->number});
  return entry->record;
}

void LockTable::EndChange(const KeyName& name, BootTime now, bool permit_freed) {
  const auto it = entries_.find(name);
  const KeyRecord& record = it->second->record;
  const bool over = record.holds.empty() && record.kept_until <= now && record.kept_permits.empty();
  if (over || permit_freed) freed_.push_back({name, ""});
  if (over) {
    kept_keys_ -= it->second->is_kept ? 1 : 0;
    Remove(it);
  } else {
    Index(name, *it->second);
  }
}

std::optional<StoreFailure> LockTable::CheckHoldLimits(const KeyRecord* record,
                                                       const AcquireOp& op) const {
  if (op.min_hold > absl::ZeroDuration() && kept_keys_ >= kMaxKeptKeys) {
    return Failure(StoreFailureKind::kLimit,
                   absl::StrCat("the store has reached its limit of ", kMaxKeptKeys,
                                " keys in a minimum hold; retry later or without min_hold"));
  }
  return record != nullptr ? table::CheckHoldLimits(*record, op.hold) : std::nullopt;
}

void LockTable::Index(const KeyName& name, Entry& entry) {
  kept_keys_ -= entry.is_kept ? 1 : 0;
  entry.is_kept = CountsAsKept(entry.record);
  kept_keys_ += entry.is_kept ? 1 : 0;
  entry.due = DueOf(entry.record);
  expiries_.try_emplace(expiries_.end(), {entry.due, entry.number}, name);  // usually the latest
}

}  // namespace holdfast::table
