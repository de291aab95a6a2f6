// SPDX-License-Identifier: Apache-2.0
//
// A hold remembers the ids of its latest commands ("ops"), so that a retry is not counted twice and
// an acquire whose response was lost can be undone.
//
// An attempt is one daemon's run of a command, and is identified by the hold id that it proposed. A
// session's commands all go through its own daemon, so any attempt may undo them. The exception is
// the last count of a resumable session's hold, which an undo ends only if it names the hold's id
// (lock_table.cc). A sessionless command may be retried at another daemon, with another hold id.
// Its op belongs to the attempt that ran it. Once a second attempt has received the result, the op
// is shared and cannot be undone.
#pragma once

#include <string>

#include "src/base/store_types.h"
#include "src/store/table/lock_record.h"

namespace holdfast::table {

bool Remembers(const HoldRecord& hold, const SharedText& op_id);

// Whether the list is full, so that an op may have run although it is not remembered.
bool MayHaveForgotten(const HoldRecord& hold);

void Remember(HoldRecord& hold, const SharedText& op_id, const SharedText& attempt);

// Marks the op as undone. It keeps its slot, so that MayHaveForgotten() stays true.
void Forget(HoldRecord& hold, const SharedText& op_id);

// Whether only this attempt has received the result of a remembered op. The hold's own id matches
// any op that is not shared, because a client names its grant by that id.
bool BelongsTo(const HoldRecord& hold, const SharedText& op_id, const SharedText& attempt);

// Records that another attempt has received the result.
void Share(HoldRecord& hold, const SharedText& op_id);

// Records why a hold of a resumable session was revoked, for the daemon at which it is resumed. The
// first reason stays.
void Revoke(HoldRecord& hold, LossReason reason);
std::optional<LossReason> RevocationOf(const HoldRecord& hold);

}  // namespace holdfast::table
