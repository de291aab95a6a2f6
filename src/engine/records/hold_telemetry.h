// SPDX-License-Identifier: Apache-2.0
//
// Records the life of a hold in the engine's telemetry. Each hold gets one history event, for the
// first end that is reported. Partial holds of an AcquireAll get none: no client knows of them.
#pragma once

#include "src/engine/api/history_event.h"
#include "src/engine/records/hold.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

inline void RecordAdded(const Hold& hold, const Turn& turn) {
  turn.telemetry.Of(hold.key->name.ns).holds.Add(hold.granted);
}

// The store has confirmed a renewal, and the hold's lease is not extended yet.
inline void RecordRenewed(const Hold& hold, const Turn& turn) {
  const int64_t remaining_ns = hold.lease_end.nanos() - turn.now.nanos();
  if (3 * remaining_ns >= 2 * hold.lease_ns) return turn.telemetry.renewals.lateness.Record(0);
  // A lease that max hold has cut is short without being late.
  if (!hold.at_max_hold())
    turn.telemetry.CountOverdueRenewal(hold.lease_ns, remaining_ns, turn.now);
}

void RecordLost(const Hold& hold, LossReason reason, const Turn& turn);
// The same in two halves, for a report that has to wait.
HistoryEvent LossEventOf(const Hold& hold, LossReason reason, BootTime at);
void RecordLost(const HistoryEvent& loss, const Turn& turn);

// Its client has acknowledged a loss, or ended the session. Clients stop by their own clock shortly
// before a hold runs out, so such a hold counts as having run out, and any other one as
// `otherwise`.
LossReason ReasonForGivingUp(const Hold& hold, LossReason otherwise, const Turn& turn);
// This daemon stops serving it, though it was neither released nor lost.
void RecordAbandoned(const Hold& hold, const Turn& turn);
// Its record is about to be deleted. Unless another end was recorded, it was released.
void RecordDropped(const Hold& hold, const Turn& turn);

// The grant of a hold that is still open.
HistoryEvent GrantEventOf(const Hold& hold);

// Sessionless locks have no record, so each request that the store answers is an event.
void RecordSessionless(HistoryEvent::Kind kind, const KeyName& name, const SharedText& owner,
                       const SharedText& hold_id, const Turn& turn, int64_t token = 0,
                       const SharedText& note = {});

}  // namespace holdfast::engine
