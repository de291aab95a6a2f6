// SPDX-License-Identifier: Apache-2.0
//
// What a hold was requested with, and how that fills in the optional parts of a hold's record, for
// Holds.
#pragma once

#include "src/engine/api/commands.h"
#include "src/engine/records/hold.h"

namespace holdfast::engine {

// What a hold was requested with: by an acquire, or by a resume that took it over.
struct HoldRequest {
  const Session& session;
  const Key& key;
  const SharedText& owner;
  absl::Duration lease;
  absl::Duration feed;
  uint32_t limit = 0;
  SharedText op_id = {};
  SharedText note = {};
  absl::Duration min_hold = {};
  bool of_set = false;
  bool taken_over = false;
};

// From the request that created the hold, whose successful attempt was `sent` then.
inline void SetTerms(const HoldRequest& request, BootTime sent, absl::Duration max_hold,
                     Hold* hold) {
  const BootTime max_hold_end = sent + max_hold;
  const bool has_min_hold = request.min_hold > absl::ZeroDuration();
  const bool has_some =
      request.limit > 0 || !request.note.empty() || has_min_hold || !max_hold_end.is_infinite();
  if (!has_some) return;
  HoldTerms& terms = hold->terms.Make();
  terms.limit = request.limit;
  terms.note = request.note;
  if (has_min_hold) {
    terms.min_hold_end = sent + request.min_hold;
    terms.min_hold_op = request.op_id;
  }
  // A re-entry does not move it: where it has come nearer, the next renewal finds that.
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
