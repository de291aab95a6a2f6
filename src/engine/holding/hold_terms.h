// SPDX-License-Identifier: Apache-2.0
//
// Fills in the optional parts of a hold's record, for Holds.
#pragma once

#include "src/engine/api/commands.h"
#include "src/engine/records/hold.h"

namespace holdfast::engine {

// From the acquire that created the hold, whose successful attempt was `sent` then.
inline void SetTerms(const Acquire& command, const SharedText& op_id, BootTime sent,
                     absl::Duration max_hold, Hold* hold) {
  const BootTime max_hold_end = sent + max_hold;
  const bool has_min_hold = command.min_hold > absl::ZeroDuration();
  const bool has_some =
      command.limit > 0 || !command.note.empty() || has_min_hold || !max_hold_end.is_infinite();
  if (!has_some) return;
  HoldTerms& terms = hold->terms.Make();
  terms.limit = command.limit;
  terms.note = command.note;
  if (has_min_hold) {
    terms.min_hold_end = sent + command.min_hold;
    terms.min_hold_op = op_id;
  }
  // A re-entry does not move it: where it has come nearer, the next renewal finds that.
  terms.max_hold_end = max_hold_end;
}

// From a resume's description of the hold, whose takeover was `sent` then.
inline void SetTerms(const KnownHold& known, BootTime sent, absl::Duration max_hold, Hold* hold) {
  const BootTime max_hold_end = sent + max_hold;
  if (known.limit == 0 && max_hold_end.is_infinite()) return;
  HoldTerms& terms = hold->terms.Make();
  terms.limit = known.limit;
  terms.max_hold_end = max_hold_end;
}

// From the store's report on a hold that was granted by another daemon.
inline void SetStoredDetails(const HolderState& stored, const Turn& turn, Hold* hold) {
  if (!stored.note.empty()) hold->terms.Make().note = stored.note;
  AgeTracker& ages = turn.telemetry.Of(hold->key->name.ns).holds;
  ages.Remove(hold->granted);
  // Negative if the hold is older than this machine's boot.
  hold->granted = BootTime::FromNanos(turn.now.nanos() - absl::ToInt64Nanoseconds(stored.held_for));
  ages.Add(hold->granted);
}

}  // namespace holdfast::engine
