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

Result NoAnswer() { return Failure(StoreFailureKind::kOther, "this operation has no response"); }

Result NoLock() {
  return Failure(StoreFailureKind::kWrongType, "the data under the key is not a lock");
}

// The lock that is asked for; null: none, or its line only.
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

enum class Effect { kGivesBack, kUnchanged, kLeftToOthers };

Effect EffectOn(const HoldRecord& hold, const ReleaseOp& op) {
  const bool known = Remembers(hold, op.op_id);
  if (op.kind == ReleaseKind::kOne) {
    const bool maybe_done = op.repeated && MayHaveForgotten(hold);
    return known || maybe_done ? Effect::kUnchanged : Effect::kGivesBack;
  }
  if (op.kind == ReleaseKind::kAll) return Effect::kGivesBack;
  if (!known) return Effect::kUnchanged;
  if (hold.count == 1 && hold.epoch != kFixedEpoch && hold.hold_id != op.hold.hold_id)
    return Effect::kLeftToOthers;
  return IsOf(hold, op.op_id, op.hold.hold_id) ? Effect::kGivesBack : Effect::kLeftToOthers;
}

// One count, which is not the last.
void GiveOne(HoldRecord& hold, const ReleaseOp& op) {
  --hold.count;
  if (op.kind == ReleaseKind::kUndo) {
    Forget(hold, op.op_id);
  } else {
    Remember(hold, op.op_id, hold.hold_id);
  }
}

bool HasOtherLimit(const KeyRecord& record, const AcquireOp& op) {
  return CanJoin(record.mode, op.mode) && !Agrees(record, op.mode, op.limit);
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
  owed_ = std::exchange(owing_, false);
  StoreReply reply;
  reply.id = request.id;
  reply.result = std::visit(
      [&](const auto& op) {
        const KeyName* const lock = LockOf(op);
        const bool other = lock != nullptr && !no_locks_.empty() && no_locks_.contains(*lock);
        return other ? NoLock() : Do(op, now);
      },
      request.op);
  return reply;
}

Result LockTable::Do(const AcquireOp& op, BootTime now) {
  if (!IsKnown(op.mode)) return Failure(StoreFailureKind::kOther, "unknown lock mode");
  if (const auto* reclaim = op.as<operation::Reclaim>()) return Reclaim(op, *reclaim, now);
  if (op.replays()) return Replay(op, now);
  const operation::Attempt& attempt = *op.attempt();
  if (!attempt.place.daemon.empty()) lines_.Beat(attempt.place.daemon, now);
  Result result = Attempt(op, now);
  if (auto* granted = std::get_if<Granted>(&result)) {
    if (!granted->replayed) LeaveLine(op.hold.name, attempt, *granted, now);
  } else if (std::holds_alternative<Busy>(result) || std::holds_alternative<InGrace>(result)) {
    StandInLine(op, now);
  }
  if (auto* busy = std::get_if<Busy>(&result)) {
    const KeyName& name = op.hold.name;
    // What was released in front of it is not for it, after all.
    const bool left = owed_ && Find(name) == nullptr && now >= grace_until_;
    if (left) busy->handed_to = HandOn(name, now);
    if (left && !busy->handed_to.empty()) busy->free_in = limits::kClaimTime;
  }
  return result;
}

const HoldRecord* LockTable::RaiseEpoch(KeyRecord* record, const HoldRef& ref, BootTime now) {
  const HoldRecord* const found = FindHold(record, ref, /*any_id=*/true);
  if (found == nullptr || found->epoch == ref.epoch) return found;
  BeginChange(ref.name);
  HoldRecord& hold = record->holds.Change(*found);
  hold.epoch = ref.epoch;
  EndChange(ref.name, now);
  return &hold;
}

Result LockTable::Replay(const AcquireOp& op, BootTime now) {
  KeyRecord* const record = Settle(op.hold.name, now);
  const HoldRecord* const mine = RaiseEpoch(record, op.hold, now);
  if (mine != nullptr && (Remembers(*mine, op.op_id) || mine->hold_id == op.hold.hold_id)) {
    return GrantOf(*record, *mine, now, true);
  }
  return GoneFrom(record, op.hold.owner);
}

Result LockTable::Attempt(const AcquireOp& op, BootTime now) {
  const HoldRef& ref = op.hold;
  KeyRecord* const record = Settle(ref.name, now);
  const HoldRecord* const mine = RaiseEpoch(record, ref, now);
  if (mine == nullptr && IsSuperseded(record, ref)) return GoneFrom(record, ref.owner);
  if (mine != nullptr && Remembers(*mine, op.op_id)) {
    if (!IsOf(*mine, op.op_id, ref.hold_id)) {
      BeginChange(ref.name);
      HoldRecord& hold = record->holds.Change(*mine);
      Share(hold, op.op_id);
      EndChange(ref.name, now);
      return GrantOf(*record, hold, now, true);
    }
    return GrantOf(*record, *mine, now, true);
  }
  if (CountOf(record, ref.owner) > 0) return TakeAgain(op, *record, mine, now);
  return op.is<operation::Probe>() ? Probe(op, record, now) : Acquire(op, record, now);
}

Result LockTable::Probe(const AcquireOp& op, const KeyRecord* record, BootTime now) {
  if (!IsHeld(record)) return Busy{};
  if (HasOtherLimit(*record, op)) return ModeRefused{op.mode, record->limit};
  return BusyOf(*record, op.mode, now);
}

Result LockTable::Acquire(const AcquireOp& op, KeyRecord* record, BootTime now) {
  if (!IsHeld(record)) {
    if (auto result = MindLine(op, record, now)) return *result;
  }
  if (record != nullptr) {
    if (HasOtherLimit(*record, op)) return ModeRefused{op.mode, record->limit};
    if (!HasRoom(*record, op.mode)) return BusyOf(*record, op.mode, now);
    if (auto busy = YieldToEarlier(op, *record, now)) return *std::move(busy);
  }
  if (now < grace_until_) return InGrace{.remaining = grace_until_ - now};
  return TakeNew(op, now);
}

Result LockTable::TakeAgain(const AcquireOp& op, KeyRecord& record, const HoldRecord* mine,
                            BootTime now) {
  const KeyName& name = op.hold.name;
  if (op.attempt()->refuse_reentry) return ReentryRefused{};
  if (!Agrees(record, op.mode, op.limit)) return ModeRefused{record.mode, record.limit};
  if (CountOf(&record, op.hold.owner) >= limits::kMaxHoldCount) {
    return Failure(StoreFailureKind::kLimit,
                   "the owner has reached the maximum hold count for the key");
  }
  if (mine == nullptr) {
    if (auto hindrance = Hindrance(&record, op)) return *hindrance;
  }
  BeginChange(name);
  const bool is_new = mine == nullptr;
  const int64_t number = NumberOf(record, op.hold.owner);
  HoldRecord& hold = is_new ? record.holds.Add(NewHold(op, now)) : record.holds.Change(*mine);
  if (is_new) hold.number = number;
  Take(hold, op, now);
  if (is_new && !op.attempt()->silent) news_.Granted(name, record, hold, now);
  Granted granted = GrantOf(record, hold, now, false);
  EndChange(name, now);
  return granted;
}

Result LockTable::TakeNew(const AcquireOp& op, BootTime now) {
  const KeyName& name = op.hold.name;
  const KeyRecord* const held = Find(name);
  if (auto hindrance = Hindrance(held, op)) return *hindrance;
  const bool shares_token = held != nullptr && !RulesOf(op.mode).limited && IsHeld(held);
  if (!shares_token && pinned_for_ > absl::ZeroDuration()) {
    return Busy{.holders = {}, .free_in = pinned_for_};
  }
  const std::optional<int64_t> token = shares_token ? held->token : tokens_->Next();
  if (!token.has_value()) {
    return Failure(StoreFailureKind::kOutOfMemory, "no fencing token could be reserved");
  }
  // Where its expiry was noticed by this very request, there is nothing to wake for.
  if (RulesOf(op.mode).alone && !freed_.empty() && freed_.back().name == name) freed_.pop_back();
  KeyRecord& record = BeginChange(name);
  record.mode = op.mode;
  record.limit = op.limit;
  HoldRecord& hold = record.holds.Add(NewHold(op, now));
  (RulesOf(op.mode).limited ? hold.number : record.token) = *token;
  record.token_is_open =
      op.as<operation::Acquire>()->will_agree && ShareToken(op.mode) && !shares_token;
  Take(hold, op, now);
  if (!op.attempt()->silent) news_.Granted(name, record, hold, now);
  Granted granted = GrantOf(record, hold, now, false);
  EndChange(name, now);
  return granted;
}

Result LockTable::Do(const ReleaseOp& op, BootTime now) {
  const HoldRef& ref = op.hold;
  KeyRecord* const record = Settle(ref.name, now);
  // Whose answer was lost does not know which hold it joined.
  const HoldRecord* const found = FindHold(record, ref, /*any_id=*/op.kind == ReleaseKind::kUndo);
  if (found == nullptr) return GoneFrom(record, ref.owner);
  const Effect effect = EffectOn(*found, op);
  if (effect != Effect::kGivesBack) {
    Released as_it_was;
    as_it_was.owner_count = CountOf(record, ref.owner);
    as_it_was.hold_count = found->count;
    as_it_was.unchanged = effect == Effect::kUnchanged;
    return as_it_was;
  }

  BeginChange(ref.name);
  const size_t place = record->holds.PlaceOf(*found);
  Released released;
  released.hold_count = op.kind == ReleaseKind::kAll ? 0 : found->count - 1;
  BootTime kept_until;
  if (released.hold_count == 0) {
    news_.Ended(EndOfRelease(op.kind), ref.name, *record, *found, LossReason::kSessionClosed);
    BootTime until = op.kind == ReleaseKind::kUndo ? BootTime() : found->min_until;
    if (op.kind == ReleaseKind::kAll) until = std::max(until, now + found->release_delay);
    kept_until = EndHold(*record, place, until, now);
  } else {
    GiveOne(record->holds.Change(place), op);
  }
  released.owner_count = CountOf(record, ref.owner);
  const bool permit = RulesOf(record->mode).limited;
  if (permit ? released.owner_count == 0 : record->holds.empty()) {
    released.kept_for = std::max(kept_until - now, absl::ZeroDuration());
    released.freed = released.kept_for == absl::ZeroDuration();
  }
  EndChange(ref.name, now, /*permit_freed=*/permit && released.freed);
  owing_ = followed_ && Find(ref.name) == nullptr;
  if (!followed_) HandOn(ref.name, released, now);
  return released;
}

Result LockTable::Do(const RenewOp& op, BootTime now) {
  KeyRecord* const record = Settle(op.hold.name, now);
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
  KeyRecord* const record = Settle(op.name, now);
  if (record == nullptr) return forced;
  const auto is_meant = [&](const HoldRecord& hold) {
    if (op.epoch.has_value() && hold.epoch > *op.epoch) return false;
    return op.hold_id.empty() || hold.hold_id == op.hold_id;
  };
  forced.holders = HoldersOf(*record, limits::kMaxHoldersInAnswer, now, is_meant);
  const bool shared = !std::all_of(record->holds.begin(), record->holds.end(), is_meant);
  BeginChange(op.name);
  BootTime over = now;
  for (size_t i = 0; i < record->holds.size(); ++i) {
    if (!is_meant(record->holds[i])) continue;
    HoldRecord& hold = record->holds.Change(i);
    forced.holds++;
    hold.deadline = std::min(hold.deadline, now + op.within);
    hold.max_hold_end = hold.deadline;
    Revoke(hold, op.reason);
    over = std::max(over, EndOf(hold));
  }
  if (op.immediate) {
    for (const HoldRecord& hold : record->holds) {
      if (!is_meant(hold)) continue;
      news_.Ended(KeyNews::Kind::kLost, op.name, *record, hold, LossReason::kForced);
    }
    record->holds.RemoveIf(is_meant);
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
  const KeyRecord* const record = Settle(op.name, now);
  KeyReport report = ReportOf(op.name, record != nullptr ? *record : KeyRecord(),
                              limits::kMaxHoldersInReport, now);
  report.line = lines_.FirstOnes(op.name, limits::kMaxWaitersInReport, now);
  return report;
}

Result LockTable::Do(const ListOp& op, BootTime now) {
  SortLatestNames();
  const std::string& start = std::max(op.prefix, op.cursor);
  auto it = names_.lower_bound(KeyName{op.ns, start});
  if (it != names_.end() && it->key == op.cursor) ++it;  // the last one of the last page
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

Result LockTable::Do(const UnsubscribeOp& /*op*/, BootTime /*now*/) { return NoAnswer(); }
Result LockTable::Do(const UnwatchOp& /*op*/, BootTime /*now*/) { return NoAnswer(); }
Result LockTable::Do(const TellOp& /*op*/, BootTime /*now*/) { return NoAnswer(); }
Result LockTable::Do(const ReclaimedOp& /*op*/, BootTime /*now*/) { return NoAnswer(); }

size_t LockTable::DropExpired(BootTime now, size_t max) {
  size_t keys = 0;
  for (; keys < max && NextExpiry() <= now; ++keys) {
    Settle(KeyName(expiries_.begin()->second), now);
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
    kept_keys_ -= it->second->keeps_back ? 1 : 0;
    Remove(it);
  }
  if (!record.has_value()) return;
  Entry& entry = *Make(name).first;
  entry.record = *std::move(record);
  Index(name, entry);
}

std::pair<LockTable::Entry*, bool> LockTable::Make(const KeyName& name) {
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

KeyRecord* LockTable::Settle(const KeyName& name, BootTime now) {
  const auto it = entries_.find(name);
  if (it == entries_.end()) return nullptr;
  if (it->second->due > now) return &it->second->record;

  KeyRecord& record = BeginChange(name);
  for (size_t i = record.holds.size(); i-- > 0;) {
    const HoldRecord& hold = record.holds[i];
    if (hold.deadline > now) continue;
    news_.Ended(KeyNews::Kind::kLost, name, record, hold);
    EndHold(record, i, EndOf(hold), now);
  }
  std::erase_if(record.kept_permits, [&](BootTime kept) { return kept <= now; });
  EndChange(name, now, /*permit_freed=*/RulesOf(record.mode).limited);
  const auto left = entries_.find(name);
  return left != entries_.end() ? &left->second->record : nullptr;
}

KeyRecord& LockTable::BeginChange(const KeyName& name) {
  const auto [entry, is_new] = Make(name);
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
    kept_keys_ -= it->second->keeps_back ? 1 : 0;
    Remove(it);
  } else {
    Index(name, *it->second);
  }
}

std::optional<StoreFailure> LockTable::Hindrance(const KeyRecord* record,
                                                 const AcquireOp& op) const {
  if (op.min_hold > absl::ZeroDuration() && kept_keys_ >= kMaxKeptKeys) {
    return Failure(StoreFailureKind::kLimit,
                   absl::StrCat("the store has reached its limit of ", kMaxKeptKeys,
                                " keys in a minimum hold; retry later or without min_hold"));
  }
  return record != nullptr ? table::Hindrance(*record, op.hold) : std::nullopt;
}

void LockTable::Index(const KeyName& name, Entry& entry) {
  kept_keys_ -= entry.keeps_back ? 1 : 0;
  entry.keeps_back = KeepsBack(entry.record);
  kept_keys_ += entry.keeps_back ? 1 : 0;
  entry.due = DueOf(entry.record);
  expiries_.try_emplace(expiries_.end(), {entry.due, entry.number}, name);  // mostly the latest
}

}  // namespace holdfast::table
