// SPDX-License-Identifier: Apache-2.0
//
// The part of the lock table that puts holds back which it has lost.
#include <algorithm>
#include <vector>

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

}  // namespace

LockTable::Result LockTable::Reclaim(const AcquireOp& op, const operation::Reclaim& reclaim,
                                     BootTime now) {
  const HoldRef& ref = op.hold;
  KeyRecord* const found = Settle(ref.name, now);
  const HoldRecord* const there = RaiseEpoch(found, ref, now);
  if (there != nullptr && there->hold_id == ref.hold_id) {
    const std::vector<SharedText> missing = MissingOps(*there, reclaim);
    if (missing.empty() || now >= grace_until_) return GrantOf(*found, *there, now, true);
    BeginChange(ref.name);
    HoldRecord& hold = found->holds.Change(*there);
    for (const SharedText& op_id : missing) Remember(hold, op_id, ref.hold_id);
    hold.count = std::max(hold.count, reclaim.count);
    const Granted granted = GrantOf(*found, hold, now, true);
    EndChange(ref.name, now);
    return granted;
  }
  if (there == nullptr && IsSuperseded(found, ref)) return GoneFrom(found, ref.owner);
  if (now >= grace_until_) return GoneFrom(found, ref.owner);
  if (there != nullptr && found->mode != Mode::kExclusive &&
      Replaces(ref, reclaim, RulesOf(found->mode).limited ? there->number : found->token)) {
    BeginChange(ref.name);
    EndHold(*found, found->holds.PlaceOf(*there),
            std::max(there->min_until, now + there->release_delay), now);
    EndChange(ref.name, now);
    return Reclaim(op, reclaim, now);
  }
  const bool has_room = found != nullptr && HasRoomFor(*found, op);
  if (found != nullptr && !has_room && NewestToken(*found) >= reclaim.token) {
    return GoneFrom(found, ref.owner);
  }
  if (has_room) {
    if (auto hindrance = Hindrance(found, op)) return *hindrance;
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
  Take(hold, op, now);
  hold.count = reclaim.count;
  for (const SharedText& op_id : reclaim.ops) Remember(hold, op_id, ref.hold_id);
  tokens_->NoteUsed(reclaim.token);
  const Granted granted = GrantOf(record, hold, now, true);
  EndChange(ref.name, now);
  return granted;
}

}  // namespace holdfast::table
