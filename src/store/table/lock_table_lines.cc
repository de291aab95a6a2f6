// SPDX-License-Identifier: Apache-2.0
//
// What requests mean for the line of a key, and who gets a key that nobody has.
#include <string>
#include <utility>

#include "src/base/limits.h"
#include "src/store/table/lock_table.h"
#include "src/store/table/record_rules.h"

namespace holdfast::table {

using Result = decltype(StoreReply::result);

void LockTable::LeaveLine(const KeyName& name, const operation::Attempt& attempt, Granted& granted,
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
  // Those who can join are not first in line, perhaps, and of another daemon.
  if (granted.more_fit && others_first && (is_new || leaves)) freed_.push_back({name, ""});
}

// kWait and `others_wait` need no mark here: every release is announced to its subscribers.
void LockTable::StandInLine(const AcquireOp& op, BootTime now) {
  const operation::Attempt& attempt = *op.attempt();
  if (Enqueues(attempt.queue)) lines_.Enter(op.hold.name, attempt.place, now - attempt.waited);
  const auto it = entries_.find(op.hold.name);
  if (it == entries_.end() || !Waits(attempt.queue) || !op.is<operation::Acquire>()) return;
  KeyRecord& record = it->second->record;
  // Nobody joins who has a key alone, so there the mark says nothing.
  if (op.mode != record.mode && !RulesOf(record.mode).alone)
    record.writer_until = now + limits::kWriterPatience;
}

std::optional<Result> LockTable::MindLine(const AcquireOp& op, KeyRecord*& record, BootTime now) {
  if (now < grace_until_) return std::nullopt;
  const KeyName& name = op.hold.name;
  const Place& place = op.attempt()->place;
  const bool kept_for_it =
      record != nullptr && !place.daemon.empty() && record->reserved == place.daemon;
  if (kept_for_it && pinned_for_ > absl::ZeroDuration()) {
    // A free key would wake the other daemons, and they would hand it back at once.
    BeginChange(name).kept_until = now + limits::kClaimTime;
    EndChange(name, now);
    return Busy{.holders = {}, .free_in = pinned_for_};
  }
  if (kept_for_it) {
    EndReservation(name, now);
    record = nullptr;
  } else if (record == nullptr && place.number > 0) {
    const Place* const first = lines_.First(name, now);
    if (first == nullptr || first->daemon == place.daemon) return std::nullopt;
    return Busy{.holders = {}, .free_in = limits::kClaimTime, .handed_to = HandOn(name, now)};
  }
  return std::nullopt;
}

std::optional<Busy> LockTable::YieldToEarlier(const AcquireOp& op, const KeyRecord& record,
                                              BootTime now) {
  const Place& place = op.attempt()->place;
  const bool ordered = place.number > 0 && now >= grace_until_;
  const Place* const first = ordered ? lines_.First(op.hold.name, now) : nullptr;
  if (first != nullptr && *first == place) return std::nullopt;  // a waiting writer came later
  if (record.writer_until > now) return BusyOf(record, op.mode, now);
  if (first == nullptr || first->daemon == place.daemon) return std::nullopt;
  Busy busy = BusyOf(record, op.mode, now);
  busy.handed_to = first->daemon;
  busy.free_in = limits::kClaimTime;
  return busy;
}

Result LockTable::Do(const PassOnOp& op, BootTime now) {
  const SharedText& daemon = op.place.daemon;
  if (no_locks_.contains(op.name)) return Released();
  KeyRecord* const record = Settle(op.name, now);
  const bool has_room = record != nullptr && HasRoom(*record, record->mode);
  const bool writer_waits = record != nullptr && record->writer_until > now;
  if (op.kind == PassOnOp::Kind::kUnclaimed) {
    const bool may_join = has_room && !writer_waits;
    const Place* const first = may_join ? lines_.First(op.name, now) : nullptr;
    if (record == nullptr || (first != nullptr && first->daemon == daemon)) lines_.PassOver(daemon);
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
  HandOn(op.name, released, now);
  return released;
}

void LockTable::HandOn(const KeyName& name, Released& released, BootTime now) {
  if (Find(name) != nullptr || now < grace_until_) return;
  released.handed_to = HandOn(name, now);
  if (released.handed_to.empty()) return;
  released.freed = false;
  released.kept_for = limits::kClaimTime;
}

SharedText LockTable::HandOn(const KeyName& name, BootTime now) {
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
