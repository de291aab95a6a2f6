// SPDX-License-Identifier: Apache-2.0
//
// What one key's record means: who may hold beside whom, what an end leaves
// behind, what is answered. Pure functions; the lock table says what happens when.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/store/table/lock_record.h"

namespace holdfast::table {

StoreFailure Failure(StoreFailureKind kind, std::string message);

// Why the key cannot get this hold as well, if it cannot.
std::optional<StoreFailure> Hindrance(const KeyRecord& record, const HoldRef& hold);

// The hold that `ref` may change: one of its own epoch, or else of a smaller one.
const HoldRecord* FindHold(const KeyRecord* record, const HoldRef& ref, bool any_id);
// Whether the owner holds the key in this session under a greater epoch.
bool IsSuperseded(const KeyRecord* record, const HoldRef& ref);
uint32_t CountOf(const KeyRecord* record, const SharedText& owner);

// Of the permit that the owner holds.
int64_t NumberOf(const KeyRecord& record, const SharedText& owner);

bool IsHeld(const KeyRecord* record);

// The hold at that place is over; until `kept` what it held is kept back. Answers until when that
// is so in all.
BootTime EndHold(KeyRecord& record, size_t place, BootTime kept, BootTime now);

// When the hold's part of the key can be free without a release.
BootTime EndOf(const HoldRecord& hold);

// Whether an owner who holds nothing of the key can take it in this mode.
bool HasRoom(const KeyRecord& record, Mode mode);

// Whether an owner who holds the key so can take it once more in this mode.
bool Agrees(const KeyRecord& record, Mode mode, uint32_t limit);

// Whether a hold that is reclaimed can stand beside what is there.
bool HasRoomFor(const KeyRecord& record, const AcquireOp& reclaimed);

// The greatest of those under which the key is held; 0: it is not.
int64_t NewestToken(const KeyRecord& record);

// Without a count yet.
HoldRecord NewHold(const AcquireOp& op, BootTime now);

// The deadline that a lease from now on gives: never before the one that is there, nor past max
// hold.
BootTime Prolonged(const HoldRecord& hold, absl::Duration lease, BootTime now);

// One count more, and at least this lease.
void Take(HoldRecord& hold, const AcquireOp& op, BootTime now);

HoldGone GoneFrom(const KeyRecord* record, const SharedText& owner);

Granted GrantOf(const KeyRecord& record, const HoldRecord& hold, BootTime now, bool replayed);

// For people.
HolderState StateOf(const KeyRecord& record, const HoldRecord& hold, BootTime now);

// Of those that are meant (null: all) and live; of more than `max` those whose leases end first.
std::vector<HolderState> HoldersOf(
    const KeyRecord& record, size_t max, BootTime now,
    const std::function<bool(const HoldRecord&)>& is_meant = nullptr);

Busy BusyOf(const KeyRecord& record, Mode mode, BootTime now);

KeyReport ReportOf(const KeyName& name, const KeyRecord& record, size_t max_holders, BootTime now);

BootTime DueOf(const KeyRecord& record);

// Whether the key may stay taken for longer than anybody works under it.
bool KeepsBack(const KeyRecord& record);

}  // namespace holdfast::table
