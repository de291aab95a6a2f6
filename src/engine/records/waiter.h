// SPDX-License-Identifier: Apache-2.0
//
// The record of an acquire that is not answered yet. Queue (queue.h) owns it.
#pragma once

#include <list>
#include <string>

#include "absl/container/inlined_vector.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/engine/api/commands.h"
#include "src/engine/records/step.h"
#include "src/engine/records/tenant.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/owned.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Announcer;
class Bounds;
class Places;
class QuotaChecks;
class Steps;
struct Key;

// Of a waiter, in the store's line.
struct WaiterPlace {
  bool in_store_line = false;   // FIFO: it may stand there
  bool blocks_joiners = false;  // nobody joins while this one waits for another mode
};

struct Waiter {
  // ---- what it asks for
  LocalId id = 0;
  Acquire command;
  SharedText op_id;
  absl::Duration lease;
  absl::Duration max_hold;
  LocalId session = 0;
  const Tenant* tenant = nullptr;  // null: no quotas
  uint64_t epoch = 1;              // its session's
  uint64_t order = 0;              // greater than that of all who came to this daemon before it
  uint64_t number = 0;             // FIFO: its own place in the store's line: `order`
  bool owner_is_new = false;       // made by the daemon for this request: it cannot hold yet
  bool reenters = false;           // its owner held the key at this daemon when it arrived
  bool of_set = false;             // one key of an AcquireAll
  bool set_holds_some = false;
  bool known_forgotten = false;
  bool takes_up = false;     // the store may know the owner's hold under an earlier epoch
  bool replay_only = false;  // a retry of a command that was answered before,
  SharedText replayed_hold;  // with this hold; empty: which one is forgotten

  // ---- for whom, and until when
  Callers callers;
  SharedText log_key;  // empty: no command_id
  uint64_t digest = 0;
  BootTime began;
  BootTime deadline;
  BootTime timer_at = BootTime::Infinite();

  // ---- where it stands
  const Key* key = nullptr;
  bool in_line = false;
  std::list<const Waiter*>::iterator place_in_line;  // where in_line
  bool saw_grace = false;                            // the store said so when it last tried

  Owned<absl::InlinedVector<StepAt, 2>, Steps> steps;  // those of its key that are its
  Owned<WaiterPlace, Places> place;
  Owned<bool, Bounds> is_trying;         // at the store, for what may become another hold
  Owned<bool, Bounds> counts_as_hold;    // the same, for quotas and the bound on sessionless locks
  Owned<bool, Bounds> counts_as_waiter;  // it has found its key busy
  Owned<uint64_t, QuotaChecks> quota_check;  // that it has waited for; 0: none
  Owned<bool, Announcer> is_told;            // those who watch know that it waits

  // A client's acquire, as opposed to a part of a set or a replay.
  bool is_whole_request() const { return !of_set && !replay_only; }
  bool waits() const { return command.wait > absl::ZeroDuration(); }
  // While it waits its owner may hold other keys. A set with keys in hand gives way by itself,
  // and a re-entry passes the queue.
  bool may_block() const {
    return waits() && in_line && !owner_is_new && !set_holds_some && !reenters;
  }
};

}  // namespace holdfast::engine
