// SPDX-License-Identifier: Apache-2.0
//
// The part of the lock table that grants keys: acquires, reclaims, the wait queue, and the handoff
// of a free key to the first waiter.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "src/base/limits.h"
#include "src/store/table/lock_table.h"
#include "src/store/table/op_memory.h"
#include "src/store/table/record_rules.h"

namespace holdfast::table {
namespace {

std::vector<SharedText> MissingOps(const HoldRecord& hold, const operation::Reclaim& reclaim) {
  std::vector<SharedText> missing = reclaim.ops;
  std::erase_if(missing, [&](const SharedText& op_id) { return Remembers(hold, op_id); });
  return missing;
}

// Whether a reclaim is newer than its session's other hold, which has `token`. Readers share a
// token. A session has one hold at a time, but a sessionless reclaim may be of a hold that was
// released through another daemon.
bool Replaces(const HoldRef& hold, const operation::Reclaim& reclaim, int64_t token) {
  return reclaim.token > token || (reclaim.token == token && !hold.session.empty());
}

bool HasOtherLimit(const KeyRecord& record, const AcquireOp& op) {
  return CanJoin(record.mode, op.mode) && !CanReenterAs(record, op);
}

}  // namespace

using Result = decltype(StoreReply::result);

Result LockTable::Do(const AcquireOp& op, BootTime now) {
  if (!IsKnown(op.mode)) return Failure(StoreFailureKind::kOther, "unknown lock mode");
  if (const auto* reclaim = op.as<operation::Reclaim>()) return Reclaim(op, *reclaim, now);
  if (op.replays()) return Replay(op, now);
  const operation::Attempt& attempt = *op.attempt();
  if (!attempt.place.daemon.empty()) lines_.Beat(attempt.place.daemon, now);
  Result result = Attempt(op, now);
  if (auto* granted = std::get_if<Granted>(&result)) {
    if (!granted->replayed) Dequeue(op.hold.name, attempt, *granted, now);
  } else if (std::holds_alternative<Busy>(result) || std::holds_alternative<InGrace>(result)) {
    Enqueue(op, now);
  }
  if (auto* busy = std::get_if<Busy>(&result)) {
    const KeyName& name = op.hold.name;
    // The preceding release deferred its handoff for this request, which did not get the key.
    const bool left = handoff_deferred_ && Find(name) == nullptr && now >= grace_until_;
    if (left) busy->handed_to = HandOff(name, now);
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
  KeyRecord* const record = ExpireAndFind(op.hold.name, now);
  const HoldRecord* const mine = RaiseEpoch(record, op.hold, now);
  if (mine != nullptr && (Remembers(*mine, op.op_id) || mine->hold_id == op.hold.hold_id)) {
    return GrantOf(*record, *mine, now, true);
  }
  return GoneFrom(record, op.hold.owner);
}

Result LockTable::Attempt(const AcquireOp& op, BootTime now) {
  const HoldRef& ref = op.hold;
  KeyRecord* const record = ExpireAndFind(ref.name, now);
  const HoldRecord* const mine = RaiseEpoch(record, ref, now);
  if (mine == nullptr && IsSuperseded(record, ref)) return GoneFrom(record, ref.owner);
  if (mine != nullptr && Remembers(*mine, op.op_id)) {
    if (!BelongsTo(*mine, op.op_id, ref.hold_id)) {
      BeginChange(ref.name);
      HoldRecord& hold = record->holds.Change(*mine);
      Share(hold, op.op_id);
      EndChange(ref.name, now);
      return GrantOf(*record, hold, now, true);
    }
    return GrantOf(*record, *mine, now, true);
  }
  if (CountOf(record, ref.owner) > 0) return Reenter(op, *record, mine, now);
  return op.is<operation::Probe>() ? Probe(op, record, now) : Acquire(op, record, now);
}

Result LockTable::Probe(const AcquireOp& op, const KeyRecord* record, BootTime now) {
  if (!IsHeld(record)) return Busy{};
  if (HasOtherLimit(*record, op)) return ModeRefused{op.mode, record->limit};
  return BusyOf(*record, op.mode, now);
}

Result LockTable::Acquire(const AcquireOp& op, KeyRecord* record, BootTime now) {
  if (!IsHeld(record)) {
    if (auto result = CheckReservation(op, record, now)) return *result;
  }
  if (record != nullptr) {
    if (HasOtherLimit(*record, op)) return ModeRefused{op.mode, record->limit};
    if (!HasRoom(*record, op)) return BusyOf(*record, op.mode, now);
    if (auto busy = YieldToEarlier(op, *record, now)) return *std::move(busy);
  }
  if (now < grace_until_) return InGrace{.remaining = grace_until_ - now};
  return GrantNew(op, now);
}

Result LockTable::Reenter(const AcquireOp& op, KeyRecord& record, const HoldRecord* mine,
                          BootTime now) {
  const KeyName& name = op.hold.name;
  if (op.attempt()->refuse_reentry) return ReentryRefused{};
  if (!CanReenterAs(record, op)) return ModeRefused{record.mode, record.limit};
  if (CountOf(&record, op.hold.owner) >= limits::kMaxHoldCount) {
    return Failure(StoreFailureKind::kLimit,
                   "the owner has reached the maximum hold count for the key");
  }
  if (mine == nullptr) {
    if (auto failure = CheckHoldLimits(&record, op)) return *failure;
  }
  BeginChange(name);
  const bool is_new = mine == nullptr;
  const int64_t number = NumberOf(record, op.hold.owner);
  HoldRecord& hold = is_new ? record.holds.Add(NewHold(op, now)) : record.holds.Change(*mine);
  if (is_new) hold.number = number;
  AddCount(hold, op, now);
  if (is_new && !op.attempt()->silent) news_.Granted(name, record, hold, now);
  Granted granted = GrantOf(record, hold, now, false);
  EndChange(name, now);
  return granted;
}

Result LockTable::GrantNew(const AcquireOp& op, BootTime now) {
  const KeyName& name = op.hold.name;
  const KeyRecord* const held = Find(name);
  if (auto failure = CheckHoldLimits(held, op)) return *failure;
  const bool shares_token = held != nullptr && !RulesOf(op.mode).limited && IsHeld(held);
  if (!shares_token && pinned_for_ > absl::ZeroDuration()) {
    return Busy{.holders = {}, .free_in = pinned_for_};
  }
  const std::optional<int64_t> token = shares_token ? held->token : tokens_->Next();
  if (!token.has_value()) {
    return Failure(StoreFailureKind::kOutOfMemory, "no fencing token could be reserved");
  }
  // If this request found the key expired and now gets it, there is no reason to wake waiters.
  if (RulesOf(op.mode).alone && !freed_.empty() && freed_.back().name == name) freed_.pop_back();
  KeyRecord& record = BeginChange(name);
  record.mode = op.mode;
  record.limit = op.limit;
  HoldRecord& hold = record.holds.Add(NewHold(op, now));
  (RulesOf(op.mode).limited ? hold.number : record.token) = *token;
  record.token_is_open =
      op.as<operation::Acquire>()->will_agree && ShareToken(op.mode) && !shares_token;
  AddCount(hold, op, now);
  if (!op.attempt()->silent) news_.Granted(name, record, hold, now);
  Granted granted = GrantOf(record, hold, now, false);
  EndChange(name, now);
  return granted;
}

Result LockTable::Reclaim(const AcquireOp& op, const operation::Reclaim& reclaim, BootTime now) {
  const HoldRef& ref = op.hold;
  KeyRecord* const found = ExpireAndFind(ref.name, now);
  const HoldRecord* const there = RaiseEpoch(found, ref, now);
  if (there != nullptr && there->hold_id == ref.hold_id) {
    const std::vector<SharedText> missing = MissingOps(*there, reclaim);
    if (missing.empty() || now >= grace_until_) return GrantOf(*found, *there, now, true);
    BeginChange(ref.name);
    HoldRecord& hold = found->holds.Change(*there);
    for (const SharedText& op_id : missing) Remember(hold, op_id, ref.hold_id);
    hold.count = std::max(hold.count, reclaim.count);
    Granted granted = GrantOf(*found, hold, now, true);
    EndChange(ref.name, now);
    return granted;
  }
  if (there == nullptr && IsSuperseded(found, ref)) return GoneFrom(found, ref.owner);
  if (now >= grace_until_) return GoneFrom(found, ref.owner);
  if (there != nullptr && found->mode != Mode::kExclusive &&
      Replaces(ref, reclaim, RulesOf(found->mode).limited ? there->number : found->token)) {
    BeginChange(ref.name);
    EndHold(*found, found->holds.IndexOf(*there),
            std::max(there->min_until, now + there->release_delay), now);
    EndChange(ref.name, now);
    return Reclaim(op, reclaim, now);
  }
  const bool has_room = found != nullptr && HasRoomFor(*found, op);
  if (found != nullptr && !has_room && NewestToken(*found) >= reclaim.token) {
    return GoneFrom(found, ref.owner);
  }
  if (has_room) {
    if (auto failure = CheckHoldLimits(found, op)) return *failure;
  }

  KeyRecord& record = BeginChange(ref.name);
  if (!has_room) {
    record = KeyRecord();
    record.mode = op.mode;
    record.limit = op.limit;
  }
  const int64_t number = NumberOf(record, ref.owner);
  const bool was_held = IsHeld(&record);
  HoldRecord& hold = record.holds.Add(NewHold(op, now));
  if (RulesOf(record.mode).limited) {
    hold.number = number != 0 ? number : reclaim.token;
  } else {
    record.token = std::max(was_held ? record.token : 0, reclaim.token);
  }
  AddCount(hold, op, now);
  hold.count = reclaim.count;
  for (const SharedText& op_id : reclaim.ops) Remember(hold, op_id, ref.hold_id);
  tokens_->NoteUsed(reclaim.token);
  Granted granted = GrantOf(record, hold, now, true);
  EndChange(ref.name, now);
  return granted;
}

void LockTable::Dequeue(const KeyName& name, const operation::Attempt& attempt, Granted& granted,
                        BootTime now) {
  const Place& place = attempt.place;
  const bool leaves = Dequeues(attempt.queue);
  if (leaves) lines_.Leave(name, place);
  if (attempt.queue == QueueAction::kRequeue) lines_.Enter(name, place, now);
  const bool is_new = granted.owner_count == 1;
  if (is_new && place.number > 0) lines_.Served(name, place);
  const Place* const first = lines_.First(name, now);
  const bool others_first = first != nullptr && first->daemon != place.daemon;
  granted.others_first = is_new && others_first;
  // Wakes the other daemons' waiters, which may be able to join.
  if (granted.more_fit && others_first && (is_new || leaves)) freed_.push_back({name, ""});
}

// kWait and `others_wait` need no mark here: every release is announced to its subscribers.
void LockTable::Enqueue(const AcquireOp& op, BootTime now) {
  const operation::Attempt& attempt = *op.attempt();
  if (Enqueues(attempt.queue)) lines_.Enter(op.hold.name, attempt.place, now - attempt.waited);
  const auto it = entries_.find(op.hold.name);
  if (it == entries_.end() || !Waits(attempt.queue) || !op.is<operation::Acquire>()) return;
  KeyRecord& record = it->second->record;
  // An exclusive hold cannot be joined, so it needs no mark.
  if (op.mode != record.mode && !RulesOf(record.mode).alone)
    record.writer_until = now + limits::kWriterPatience;
}

std::optional<Result> LockTable::CheckReservation(const AcquireOp& op, KeyRecord*& record,
                                                  BootTime now) {
  if (now < grace_until_) return std::nullopt;
  const KeyName& name = op.hold.name;
  const Place& place = op.attempt()->place;
  const bool is_reserved =
      record != nullptr && !place.daemon.empty() && record->reserved == place.daemon;
  if (is_reserved && pinned_for_ > absl::ZeroDuration()) {
    // A free key would wake the other daemons, and they would hand it back at once.
    BeginChange(name).kept_until = now + limits::kClaimTime;
    EndChange(name, now);
    return Busy{.holders = {}, .free_in = pinned_for_};
  }
  if (is_reserved) {
    EndReservation(name, now);
    record = nullptr;
  } else if (record == nullptr && place.number > 0) {
    const Place* const first = lines_.First(name, now);
    if (first == nullptr || first->daemon == place.daemon) return std::nullopt;
    return Busy{.holders = {}, .free_in = limits::kClaimTime, .handed_to = HandOff(name, now)};
  }
  return std::nullopt;
}

std::optional<Busy> LockTable::YieldToEarlier(const AcquireOp& op, const KeyRecord& record,
                                              BootTime now) {
  const Place& place = op.attempt()->place;
  const bool fifo = place.number > 0;
  const bool waits_for_permit = RulesOf(op.mode).limited && Enqueues(op.attempt()->queue);
  const bool ordered = (fifo || waits_for_permit) && now >= grace_until_;
  const QueueEntry* const first = ordered ? lines_.FirstEntry(op.hold.name, now) : nullptr;
  // A waiting writer came later.
  if (fifo && first != nullptr && first->place == place) return std::nullopt;
  if (record.writer_until > now) return BusyOf(record, op.mode, now);
  if (first == nullptr || first->place.daemon == place.daemon) return std::nullopt;
  // No permit is reserved, so without this limit the nearest daemon would get every one.
  if (!fifo && now - first->since < limits::kBargingPatience) return std::nullopt;
  Busy busy = BusyOf(record, op.mode, now);
  busy.handed_to = first->place.daemon;
  busy.free_in = limits::kClaimTime;
  return busy;
}

Result LockTable::Do(const PassOnOp& op, BootTime now) {
  const SharedText& daemon = op.place.daemon;
  if (wrong_type_keys_.contains(op.name)) return Released();
  KeyRecord* const record = ExpireAndFind(op.name, now);
  const bool has_room = record != nullptr && HasRoom(*record, record->mode);
  const bool writer_waits = record != nullptr && record->writer_until > now;
  if (op.kind == PassOnOp::Kind::kUnclaimed) {
    const bool may_join = has_room && !writer_waits;
    const Place* const first = record == nullptr || may_join ? lines_.First(op.name, now) : nullptr;
    if (first != nullptr && first->daemon == daemon) lines_.PassOver(daemon);
    if (may_join) freed_.push_back({op.name, ""});
  } else {
    if (op.kind == PassOnOp::Kind::kLeaveAll) lines_.LeaveAll(op.name, daemon);
    if (op.kind == PassOnOp::Kind::kLeave) lines_.Leave(op.name, op.place);
    if (writer_waits) record->writer_until = BootTime();
    if (writer_waits || has_room) freed_.push_back({op.name, ""});
  }
  const bool kept = record != nullptr && !daemon.empty() && record->reserved == daemon;
  if (kept && !lines_.HasAny(op.name, daemon)) EndReservation(op.name, now);
  Released released;
  released.freed = Find(op.name) == nullptr;
  HandOff(op.name, released, now);
  return released;
}

void LockTable::HandOff(const KeyName& name, Released& released, BootTime now) {
  if (Find(name) != nullptr || now < grace_until_) return;
  released.handed_to = HandOff(name, now);
  if (released.handed_to.empty()) return;
  released.freed = false;
  released.kept_for = limits::kClaimTime;
}

SharedText LockTable::HandOff(const KeyName& name, BootTime now) {
  const Place* const first = lines_.First(name, now);
  if (first == nullptr) return "";
  SharedText daemon = first->daemon;
  if (!freed_.empty() && freed_.back().name == name) freed_.pop_back();
  KeyRecord& record = BeginChange(name);
  record.kept_until = now + limits::kClaimTime;
  record.reserved = daemon;
  EndChange(name, now);
  freed_.push_back({name, daemon});
  return daemon;
}

void LockTable::EndReservation(const KeyName& name, BootTime now) {
  BeginChange(name).kept_until = now;
  EndChange(name, now);
  freed_.pop_back();
}

}  // namespace holdfast::table
