// SPDX-License-Identifier: Apache-2.0
//
// Records the end of an AcquireAll in the engine's telemetry, where it counts as one acquire.
#pragma once

#include "src/engine/multikey/acquire_set.h"
#include "src/engine/records/hold_telemetry.h"

namespace holdfast::engine {

inline void RecordGranted(const AcquireSet& set, const AllGranted& all, const Turn& turn) {
  if (set.replay_only) return;
  turn.telemetry.CountGrant(set.command.ns, set.received, turn.now);
  if (set.session != 0) return;
  for (const Grant& grant : all.grants) {
    RecordSessionless(HistoryEvent::Kind::kGranted, grant.name, grant.owner, grant.hold_id, turn,
                      grant.token, set.command.note);
  }
}

inline void RecordRefused(const AcquireSet& set, const Answer& answer, const Turn& turn) {
  if (!set.replay_only) turn.telemetry.CountRefusal(set.command.ns, answer, set.received, turn.now);
}

}  // namespace holdfast::engine
