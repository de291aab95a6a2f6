// SPDX-License-Identifier: Apache-2.0
//
// Records the events of a hold in the engine's telemetry: its metrics and the key's history. Each
// hold gets one history event, for the first end that is reported. The holds of an incomplete
// AcquireAll get none, because no client knows of them.
#pragma once

#include "src/engine/api/history_event.h"
#include "src/engine/records/hold.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

inline void RecordAdded(const Hold& hold, const Environment& env) {
  env.telemetry.Of(hold.key->name.ns).holds.Add(hold.granted);
}

// The store has confirmed a renewal, and the hold's lease is not extended yet.
inline void RecordRenewed(const Hold& hold, const Environment& env) {
  const int64_t remaining_ns = hold.lease_end.nanos() - env.now.nanos();
  if (3 * remaining_ns >= 2 * hold.lease_ns) return env.telemetry.renewals.lateness.Record(0);
  // A lease that max hold has cut is short without being late.
  if (!hold.at_max_hold()) env.telemetry.CountOverdueRenewal(hold.lease_ns, remaining_ns, env.now);
}

void RecordLost(Hold& hold, LossReason reason, const Environment& env);
// RecordLost() in two steps, for a loss whose report waits for proof (holding/loss_reports.h).
HistoryEvent LossEventOf(const Hold& hold, LossReason reason, BootTime at);
void RecordLost(const HistoryEvent& loss, const Environment& env);

// The reason to record when the hold's client has acknowledged a loss, or ended the session.
// Clients stop by their own clock shortly before a hold runs out. So such a hold counts as having
// run out, and any other one gets the reason `otherwise`.
LossReason ReasonForGivingUp(const Hold& hold, LossReason otherwise, const Environment& env);
// This daemon stops serving the hold, though it was neither released nor lost.
void RecordAbandoned(Hold& hold, const Environment& env);
// The hold's record is about to be deleted. Unless another end was recorded, it was released.
void RecordDropped(Hold& hold, const Environment& env);

// The grant of a hold that is still open.
HistoryEvent GrantEventOf(const Hold& hold);

// A sessionless lock has no record, so its grant, its release and a failure to find it are each
// recorded when the store responds.
void RecordSessionless(HistoryEvent::Kind kind, const KeyName& name, const SharedText& owner,
                       const SharedText& hold_id, const Environment& env, int64_t token = 0,
                       const SharedText& note = {},
                       std::optional<uint32_t> exit_code = std::nullopt);

}  // namespace holdfast::engine
