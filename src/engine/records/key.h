// SPDX-License-Identifier: Apache-2.0
//
// The record of a key that is held or wanted at this daemon. Each part keeps its state for the key
// here, so that one lookup finds all of it. core/keys.h has the table.
//
// Most keys are quiet, which means only held, and there may be a million of them. So everything but
// the holds is in a KeyWork, which is allocated on the first write and freed when the key is quiet
// again.
#pragma once

#include <list>
#include <memory>
#include <vector>

#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/engine/records/hold_list.h"
#include "src/engine/records/key_request.h"
#include "src/engine/support/environment.h"
#include "src/engine/support/lazy.h"

namespace holdfast::engine {

struct Hold;
struct Waiter;

// The key's marks on the agenda, the list of follow-up work for the current input (core/agenda.h).
struct KeyAgenda {
  bool listed = false;  // it is on the agenda
  bool may_be_free = false;
  bool head_gone = false;  // its first waiter has left
};

// The key's pending requests to the store, in the order in which they are sent.
struct RequestQueue {
  RequestList list;
  // The first attempts of waiters behind the first. There may be very many, so they wait until all
  // of `list` is in flight.
  RequestList low_priority;
  uint32_t in_flight = 0;                            // of `list`
  std::unique_ptr<const StoreFailure> last_failure;  // null: the last request succeeded
  uint32_t refusals = 0;                             // in a row, for the backoff
  // A request failed, and waits for its retry or for StoreEvent::kUp.
  bool blocked = false;

  bool empty() const { return list.empty() && low_priority.empty(); }
};

// The holders that the store last reported.
struct ReportedHolders {
  std::vector<HolderState> holders;
  BootTime asked;  // when that request was sent
  // The store has shown the key as taken since its waiters arrived, and has not failed since.
  bool seen_taken = false;
  BootTime contended_until = {};  // of the last StoreEvent::kContended
};

// This daemon's entries in the key's wait queue in the store, which all daemons share
// (waiting/shared_queue.h).
struct SharedQueueState {
  uint32_t barging = 0;          // how many barging waiters there are; they share one entry
  bool in_shared_queue = false;  // that entry may exist
  bool saw_grant = false;        // the fields below come from a grant, and are not just defaults
  // Another daemon's waiter is first. The other two fields say how often, and since when, this
  // daemon has handed the key to its own waiters nonetheless.
  bool others_first = false;
  uint16_t own_handoffs = 0;
  BootTime own_since;
};

// The store keeps the key for another daemon, which must claim it in time.
struct Reservation {
  SharedText to;  // that daemon; empty: the key is not reserved
  BootTime claim_at = BootTime::Infinite();
  BootTime timer_at = BootTime::Infinite();
};

// An attempt that the store has answered with Busy.
struct StoreRefusal {
  BootTime sent;
  Mode mode = Mode::kExclusive;
  bool fifo = false;
  bool of_try = false;  // otherwise of a probe
  uint32_t limit = 0;
};

// When waiters try again.
struct KeySchedule {
  bool again = false;    // the key may have become free while a try was in flight
  bool no_room = false;  // the last try showed that the first waiter has to wait
  uint32_t skipped = 0;  // requests that needed no sending, since the key's timer last fired
  BootTime retry_at = BootTime::Infinite();
  BootTime timer_at = BootTime::Infinite();
  uint64_t subscribed_on = 0;  // the Environment::store_connection of its subscription
  StoreRefusal refusal;        // the latest one, for the try-acquires that it answers too
};

// The deadlock detector's request for the key's holders.
struct DeadlockCheck {
  bool in_flight = false;
  BootTime next;  // the earliest time for another, if the key has many holders
};

struct KeyWork {
  KeyAgenda agenda;
  RequestQueue requests;
  std::list<Waiter*> waiters;  // the wait queue, in order of arrival
  SharedQueueState shared_queue;
  KeySchedule schedule;
  ReportedHolders reported;
  Reservation reservation;
  DeadlockCheck deadlock_check;
  bool is_indexed = false;  // it is in Keys::busy()

  // Whether freeing it loses nothing. A blocked key always has a retry to come.
  bool is_over() const {
    return !agenda.listed && requests.empty() && waiters.empty() && !shared_queue.others_first &&
           shared_queue.own_handoffs == 0 && !shared_queue.in_shared_queue &&
           reported.holders.empty() && reservation.to.empty() && schedule.retry_at.is_infinite() &&
           !deadlock_check.in_flight;
  }
};

struct Key {
  // ---- Written by keys.cc
  LocalId id = 0;
  KeyName name;
  // ---- Written by holds.cc
  HoldList holds;  // of this daemon's sessions

  const KeyAgenda& agenda_marks() const { return work_->agenda; }
  const RequestQueue& requests() const { return work_->requests; }
  const std::list<Waiter*>& waiters() const { return work_->waiters; }
  Waiter* first_waiter() const { return waiters().empty() ? nullptr : waiters().front(); }
  const SharedQueueState& shared_queue() const { return work_->shared_queue; }
  const Reservation& reservation() const { return work_->reservation; }
  const KeySchedule& schedule() const { return work_->schedule; }
  const ReportedHolders& reported() const { return work_->reported; }
  const DeadlockCheck& deadlock_check() const { return work_->deadlock_check; }

  // Whether nothing is going on, except that the key may be held.
  bool is_quiet() const { return work_->is_over(); }
  // Whether the record can be deleted.
  bool idle() const {
    return holds.empty() && waiters().empty() && requests().empty() && reservation().to.empty();
  }

  // ---- Written by agenda.h
  KeyAgenda& mutable_agenda_marks() { return work_.Mutable().agenda; }
  // ---- Written by key_requests.cc
  RequestQueue& mutable_requests() { return work_.Mutable().requests; }
  // ---- Written by wait_queue.cc
  std::list<Waiter*>& mutable_waiters() { return work_.Mutable().waiters; }
  // ---- Written by shared_queue.cc
  SharedQueueState& mutable_shared_queue() { return work_.Mutable().shared_queue; }
  Reservation& mutable_reservation() { return work_.Mutable().reservation; }
  // ---- Written by scheduler.cc
  KeySchedule& mutable_schedule() { return work_.Mutable().schedule; }
  // ---- Written by key_holders.cc
  ReportedHolders& mutable_reported() { return work_.Mutable().reported; }
  // ---- Written by deadlocks.cc
  DeadlockCheck& mutable_deadlock_check() { return work_.Mutable().deadlock_check; }

 private:
  friend class Keys;
  Lazy<KeyWork> work_;
};

}  // namespace holdfast::engine
