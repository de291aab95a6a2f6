// SPDX-License-Identifier: Apache-2.0
//
// The record of a hold. Holds (holds.h) owns it.
#pragma once

#include <string>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/engine/records/key.h"
#include "src/engine/session/session.h"
#include "src/engine/support/owned.h"
#include "src/engine/support/rare.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Outbox;
class Watchdog;

struct Renewal {
  // While one is under way: when it was sent; else when the next one is due.
  BootTime at;
  BootTime timer_at = BootTime::Infinite();  // the hold's, for whatever is next
  RenewalNote note = {};                     // as the store said with the latest one
  uint16_t number = 0;                       // tells the latest ones apart
  bool under_way = false;
  bool reclaims = false;    // it puts the hold back, which the store did not have
  bool waits = false;       // it is due, and the store has enough of them to do
  bool sets_count = false;  // it also writes the count that this daemon knows
  bool again = false;       // another is due as soon as this one is answered
  bool revokes = false;     // the hold is lost, and the store has not recorded that yet
};

// Its worker has promised to feed it.
struct Feeding {
  absl::Duration every;  // zero: nobody has
  BootTime end = BootTime::Infinite();
  uint32_t from = 0;  // the count that the promise came with: it is over below that
};

// What few holds have.
struct HoldTerms {
  uint32_t limit = 0;  // PERMIT
  SharedText note;
  BootTime min_hold_end;
  SharedText min_hold_op;                        // the acquire that set it: undoing that drops it
  BootTime max_hold_end = BootTime::Infinite();  // the store lets no renewal go past that
  Feeding feeding;
  std::vector<SharedText> commands;  // keys of the command log that live as long as it does
  mutable absl::InlinedVector<SharedText, 1> recent_ops;  // recent_ops.h
};

// A session's part in a grant. Bare leases have none: they live in the store only. There may be a
// million of them.
struct Hold {
  LocalId id = 0;
  const Session* session = nullptr;
  const Key* key = nullptr;
  SharedText owner;
  SharedText hold_id;
  int64_t token = 0;
  uint32_t count = 0;      // of this hold
  uint32_t releasing = 0;  // how many of them are on their way back to the store
  int64_t lease_ns = 0;    // as asked for, the longest of its acquires
  BootTime granted;
  BootTime lease_end;  // by the store's word, at the earliest
  Rare<HoldTerms> terms;
  // The grants that its client has got and not released. A lost response can leave `count` above
  // it.
  mutable uint32_t client_count = 0;
  uint32_t seen_in = 0;  // the store's life (Turn) that last showed it
  Mode mode = Mode::kExclusive;
  uint8_t lease_class = 0;                       // of its first lease
  LossReason loss = LossReason::kSessionClosed;  // why it is lost
  // Its client was told that it is over; it is given back on lost_ack, or forgotten at lease_end.
  bool lost : 1 = false;
  bool contended : 1 = false;  // its client was told that somebody waits
  // Part of an AcquireAll that is not complete: its client knows nothing of it.
  bool partial : 1 = false;
  bool taken_over : 1 = false;  // by a resume: its note and its age come from the store
  bool reentered : 1 = false;   // so older data may show another count
  mutable bool outermost_released : 1 = false;  // the latest release was not `nested`
  mutable bool end_recorded : 1 = false;        // hold_telemetry.h

  Owned<Renewal, Watchdog> renewal;
  Owned<uint64_t, Outbox> told_to;  // the latest channel that heard that it is held

  HoldRef ref() const { return session->Ref(key->name, owner, hold_id); }
  absl::Duration lease() const { return absl::Nanoseconds(lease_ns); }
  bool being_released() const { return releasing >= count; }
  // The store has cut its lease to max hold: renewals cannot move it any more. The two times come
  // from different responses, so they differ by the store's latency.
  bool at_max_hold() const {
    return lease_end.nanos() >= terms->max_hold_end.nanos() - SafetyMarginNs(lease_ns) / 2;
  }
};

}  // namespace holdfast::engine
