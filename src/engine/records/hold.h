// SPDX-License-Identifier: Apache-2.0
//
// The record of a hold: one owner's grant of one key in one session. Re-entry raises its count.
// Sessionless locks have no such record, because they live only in the store.
//
// There may be a million holds, so what few of them need is in HoldDetails.
#pragma once

#include <optional>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/engine/records/key.h"
#include "src/engine/session/session.h"
#include "src/engine/support/environment.h"
#include "src/engine/support/lazy.h"

namespace holdfast::engine {

// The state of a hold's automatic renewal (holding/watchdog.h).
struct Renewal {
  BootTime at;  // when the renewal in flight was sent, or else when the next one is due
  BootTime timer_at = BootTime::Infinite();
  RenewalNote note = {};  // from the store's latest response
  uint16_t number = 0;    // matches a response to its request
  bool in_flight = false;
  bool reclaims = false;    // the request is a reclaim, because the store did not have the hold
  bool waits = false;       // it is due, but too many renewals are in flight
  bool sets_count = false;  // it also writes the count that this daemon knows
  bool again = false;       // another is due as soon as this one has its response
  bool revokes = false;     // the hold is lost, and the store has not recorded that yet
};

// The progress heartbeat (`feed`) that the holder has promised.
struct Feeding {
  absl::Duration every;                 // zero: none was promised
  BootTime end = BootTime::Infinite();  // when the hold is lost without another heartbeat
  uint32_t from = 0;  // the hold's count at the promise, which ends if the count falls below it
};

// What the end of a job's hold adds to the history. Written by job_telemetry.cc.
struct JobNotes {
  std::optional<uint32_t> exit_code;
  bool nested = false;  // it joined its owner's lock, so it is no run of its own
  bool unused = false;  // its client undid the grant
};

struct HoldDetails {
  // Of the acquire that created the hold. Hold::mode and `min_hold_end` take precedence.
  HoldTerms terms;
  BootTime min_hold_end;
  SharedText min_hold_op;  // the acquire that set the minimum hold; undoing it drops that
  BootTime max_hold_end = BootTime::Infinite();  // the store lets no renewal go past this
  Feeding feeding;
  std::vector<SharedText> commands;  // keys of the command log that are pinned while the hold lives
  absl::InlinedVector<SharedText, 1> recent_ops;  // see holding/reclaim.h
  JobNotes job;
};

struct Hold {
  // ---- Written by holds.cc
  LocalId id = 0;
  Session* session = nullptr;
  Key* key = nullptr;
  SharedText owner;
  SharedText hold_id;
  int64_t token = 0;
  uint32_t count = 0;      // of this hold; the owner may have more through other sessions
  uint32_t releasing = 0;  // how many of those counts have a pending release
  int64_t lease_ns = 0;    // the longest that one of its acquires asked for
  BootTime granted;
  BootTime lease_end;  // the store keeps the hold at least until then
  // Environment::store_generation, the count of data losses, when the store last showed the hold.
  uint32_t seen_in_generation = 0;
  Mode mode = Mode::kExclusive;
  uint8_t lease_class = 0;                       // of its first lease (support/lease_ends.h)
  LossReason loss = LossReason::kSessionClosed;  // if it is `lost`
  // Its client was notified of its loss. It stays until the client acknowledges that, or until
  // `lease_end`.
  bool lost : 1 = false;
  bool contended : 1 = false;   // its client was notified that the key has a waiter
  bool partial : 1 = false;     // part of an incomplete AcquireAll, so its client does not know it
  bool taken_over : 1 = false;  // by a resume; the store corrects its note and its age
  // It was re-entered, so the store's older data may show another count.
  bool reentered : 1 = false;

  // ---- Written by releases.cc
  bool outermost_released : 1 = false;  // the latest release was not `nested`
  // ---- Written by hold_telemetry.cc, loss_reports.cc
  bool end_recorded : 1 = false;  // its end is in the history, or is pending in LossReports
  // ---- Written by holds.cc, reclaim.cc, job_telemetry.cc
  Lazy<HoldDetails> details;
  // ---- Written by watchdog.cc
  Renewal renewal;
  // ---- Written by outbox.cc
  uint64_t notified_channel = 0;  // the latest channel that was sent a grant of it
  // ---- Written by outbox.cc, releases.cc, resumes.cc
  // The grants that its client has received and not released. After a lost response, `count` can be
  // greater.
  uint32_t client_count = 0;

  HoldRef ref() const { return session->Ref(key->name, owner, hold_id); }
  absl::Duration lease() const { return absl::Nanoseconds(lease_ns); }
  bool being_released() const { return releasing >= count; }
  // Whether the lease reaches the max hold, so that no renewal can extend it. The two times come
  // from different responses, so they differ by the store's latency.
  bool at_max_hold() const {
    return lease_end.nanos() >= details->max_hold_end.nanos() - SafetyMarginNs(lease_ns) / 2;
  }
};

}  // namespace holdfast::engine
