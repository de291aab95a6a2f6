// SPDX-License-Identifier: Apache-2.0
//
// Functions on one key's record: which holds are compatible, what an ended hold leaves behind, and
// how responses are built. All are pure, except that EndHold and AddCount change their first
// argument. The lock table decides when to call them.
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

// Returns a failure if the key or the owner has too many holds, or the hold id is in use.
std::optional<StoreFailure> CheckHoldLimits(const KeyRecord& record, const HoldRef& hold);

// The hold that `ref` may change: one of its own epoch, or else of a smaller one. With `any_id`,
// owner and session must match, but the hold id need not.
const HoldRecord* FindHold(const KeyRecord* record, const HoldRef& ref, bool any_id);
// Whether the owner holds the key in this session under a greater epoch.
bool IsSuperseded(const KeyRecord* record, const HoldRef& ref);
// The owner's hold count, over all its sessions.
uint32_t CountOf(const KeyRecord* record, const SharedText& owner);

// The token of the owner's permit; 0 if it has none.
int64_t NumberOf(const KeyRecord& record, const SharedText& owner);

bool IsHeld(const KeyRecord* record);

// Removes a hold, whose key or permit stays blocked until `kept`. Returns until when it is blocked,
// counting earlier holds too.
BootTime EndHold(KeyRecord& record, size_t index, BootTime kept, BootTime now);

// When the hold's key or permit becomes free if it is never released.
BootTime EndOf(const HoldRecord& hold);

// Whether a new owner can join in this mode.
bool HasRoom(const KeyRecord& record, Mode mode);

// The same for this request, which may bring its own limit.
bool HasRoom(const KeyRecord& record, const AcquireOp& op);

// Whether a current owner can reenter with this request's mode and limit.
bool CanReenterAs(const KeyRecord& record, const AcquireOp& op);

// Whether a reclaimed hold is compatible with the stored ones.
bool HasRoomFor(const KeyRecord& record, const AcquireOp& reclaimed);

// The greatest token among the holds; 0 if there are none.
int64_t NewestToken(const KeyRecord& record);

// Its count is 0 until AddCount().
HoldRecord NewHold(const AcquireOp& op, BootTime now);

// The deadline after a renewal: never earlier than the current one, and never past the max hold.
BootTime Prolonged(const HoldRecord& hold, absl::Duration lease, BootTime now);

// Increments the hold count, extends the lease and remembers the op.
void AddCount(HoldRecord& hold, const AcquireOp& op, BootTime now);

// The response to a request whose hold does not exist.
HoldGone GoneFrom(const KeyRecord* record, const SharedText& owner);

Granted GrantOf(const KeyRecord& record, const HoldRecord& hold, BootTime now, bool replayed);

// For reports and Busy responses.
HolderState StateOf(const KeyRecord& record, const HoldRecord& hold, BootTime now);

// The unexpired holds that `is_selected` accepts (null: all). If there are more than `max`, those
// whose leases end first.
std::vector<HolderState> HoldersOf(
    const KeyRecord& record, size_t max, BootTime now,
    const std::function<bool(const HoldRecord&)>& is_selected = nullptr);

Busy BusyOf(const KeyRecord& record, Mode mode, BootTime now);

KeyReport ReportOf(const KeyName& name, const KeyRecord& record, size_t max_holders, BootTime now);

// When the next part of the record expires.
BootTime DueOf(const KeyRecord& record);

// Whether the key counts towards kMaxKeptKeys: it has a minimum hold, or is blocked without a
// holder.
bool CountsAsKept(const KeyRecord& record);

}  // namespace holdfast::table
