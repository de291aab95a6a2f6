// SPDX-License-Identifier: Apache-2.0
//
// The rules for a hold that the store may have lost in a restart or a failover.
//
// After such a loss the store grants nothing for a grace period, so the holder still has its lock.
// The daemon reclaims the hold: it writes it back into the store when a renewal finds it missing.
// If the client releases the hold first, the release counts as successful.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/records/hold.h"
#include "src/engine/records/key.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

// Whether the hold may be missing only because the store lost it: no response has shown the hold
// since the loss. A hold of an incomplete AcquireAll is never reclaimed, because no client has
// relied on it. Nor is a hold that is lost or past its lease.
bool MayBeForgotten(const Hold& hold, const Environment& env);
// Whether the store may have the hold without its recent op ids (see below). A renewal would
// restore only the count, so a reclaim has to come first.
bool MayLackOps(const Hold& hold, const Environment& env);
// Whether the owner has a valid hold of the key that the store has shown since its last data loss.
// Its session must be the `asking` one, or be known not to have moved and released it elsewhere.
bool HoldsSinceDataLoss(const Key& key, absl::string_view owner, LocalId asking,
                        const Environment& env);

// The next renewal of a hold. After a data loss it also restores the deadline. It sets the count if
// the store's may be wrong, as after any re-entry, unless a pending request may change that.
RenewOp RenewOpFor(const Hold& hold, const Environment& env);
// The request that writes the hold back into the store.
AcquireOp ReclaimOpFor(const Hold& hold, const Environment& env);

// ---- HoldDetails::recent_ops
//
// These are the op ids of the latest commands that a hold's count includes. A reclaim restores them
// with the count, because only the store recognizes a retry after a resume at another daemon.
//
// Only holds of resumable sessions have any. If a counted acquire is not listed, its retry is
// counted again, which only keeps the key held for longer. If a listed op is not in the count, its
// retry is skipped, which could free the key early. So the list is cleared when in doubt.

// Call it before the hold takes its count from `granted`.
void NoteAcquireOp(const SharedText& op_id, const Granted& granted, Hold* hold);
// For a release that leaves a count.
void NoteReleaseOp(const SharedText& op_id, Hold& hold);
// For an acquire that is undone, because its command may run again.
void ClearRecentOps(Hold& hold);

}  // namespace holdfast::engine
