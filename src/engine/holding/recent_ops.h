// SPDX-License-Identifier: Apache-2.0
//
// The op ids of the latest commands that a hold's count includes. A reclaim restores them with the
// count, because the store alone recognizes a retry after a resume at another daemon.
//
// Only holds of resumable sessions have any. A missing op can leave a count too high. One that the
// count does not include could free a key early, so the list is cleared when in doubt.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/records/hold.h"

namespace holdfast::engine {

// Call it before the hold takes its count from `granted`.
void NoteAcquireOp(const SharedText& op_id, const Granted& granted, Hold* hold);

// Of a release that leaves a count.
void NoteReleaseOp(const SharedText& op_id, const Hold& hold);

// An acquire is undone, so its command may run again.
void ClearRecentOps(const Hold& hold);

}  // namespace holdfast::engine
