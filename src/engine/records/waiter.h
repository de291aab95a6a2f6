// SPDX-License-Identifier: Apache-2.0
//
// The record of an acquire that has no response yet, called a waiter. A try-acquire is a waiter
// too, for as long as the store takes. An attempt is one request to the store on a waiter's behalf
// (key_request.h).
#pragma once

#include <list>

#include "absl/container/inlined_vector.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/engine/api/commands.h"
#include "src/engine/records/key_request.h"
#include "src/engine/records/tenant.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

struct Key;

struct Waiter {
  // ---- Written by acquires.cc, acquire_sets.cc, wait_queue.cc
  LocalId id = 0;
  Acquire command;
  SharedText op_id;             // lets the store recognize a repeat of this command
  absl::Duration lease;         // the command's, or the default
  absl::Duration max_hold;      // the same; infinite: none
  LocalId session = 0;          // 0: a sessionless lock
  Tenant* tenant = nullptr;     // null: no quotas
  uint64_t epoch = 1;           // of its session
  uint64_t order = 0;           // increases with the time of arrival at this daemon
  uint64_t fifo_number = 0;     // Place::number: `order` for a FIFO waiter, and 0 for a barging one
  bool owner_is_new = false;    // the daemon made the owner for this request, so it holds nothing
  bool holds_nothing = false;   // it is neither a re-entry nor a retry of a grant
  bool reenters = false;        // it waits, and its owner held the key here when it arrived
  bool is_job = false;          // see job_telemetry.h
  bool of_set = false;          // it is one key of an AcquireAll
  bool set_holds_some = false;  // that AcquireAll holds other keys meanwhile
  bool of_resumed_session = false;  // the store may know the owner's hold under an earlier epoch
  // A resume may have repeated it, and only the store knows whether it was granted before. So a
  // cancellation takes effect with the store's first refusal. A grant is left to the client's undo.
  bool may_be_granted = false;
  bool cancelled = false;
  // A retry of a sessionless command that has run before, so it only reads the grant again.
  bool replay_only = false;
  bool known_forgotten = false;  // the command log has dropped the response
  SharedText replayed_hold;      // otherwise the hold id of that grant

  Callers callers;
  SharedText log_key;   // its key in core/command_log.h; empty: the command has no `command_id`
  uint64_t digest = 0;  // of the command's fields, which a retry must match
  BootTime began;
  BootTime deadline;
  BootTime timer_at = BootTime::Infinite();

  Key* key = nullptr;
  std::list<Waiter*>::iterator queue_position;  // if it is `queued`
  bool queued = false;     // it is in the key's wait queue, which a replay is not
  bool saw_grace = false;  // its last attempt met a grace period

  // ---- Written by key_requests.cc
  absl::InlinedVector<RequestIt, 2> requests;  // its attempts among the key's requests
  // ---- Written by shared_queue.cc
  bool in_shared_queue = false;  // FIFO: its own entry in the store's wait queue may exist
  bool gave_way = false;         // a grant was undone, and with it that entry
  bool blocks_joiners = false;   // it waits for another mode, so the store lets no new holder join
  // ---- Written by admission.cc
  bool is_trying = false;         // its attempt at the store counts against its session's holds
  bool counts_as_hold = false;    // the same, for quotas and the limit on sessionless locks
  bool counts_as_waiter = false;  // it found its key busy, and counts against its tenant's waiters
  // ---- Written by usage_tracker.cc, usage_tracker.h
  uint64_t quota_check = 0;  // the number of the check that it has waited for, or 0
  // ---- Written by watch_publisher.cc
  bool published = false;  // watchers were notified that it waits

  // Whether it is a client's own acquire, and neither one key of an AcquireAll nor a replay.
  bool is_whole_request() const { return !of_set && !replay_only; }
  bool waits() const { return command.wait > absl::ZeroDuration(); }
  // Whether it can be part of a deadlock: its owner may hold other keys while it waits. An
  // AcquireAll that holds keys releases them by itself, and a re-entry passes the queue.
  bool may_block() const {
    return waits() && queued && !owner_is_new && !set_holds_some && !reenters;
  }
};

}  // namespace holdfast::engine
