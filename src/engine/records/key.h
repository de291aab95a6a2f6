// SPDX-License-Identifier: Apache-2.0
//
// The record of a key that something is going on with: each part keeps its own share of it here, so
// that one look finds all. Keys (keys.h) owns the record.
#pragma once

#include <list>
#include <memory>
#include <string>
#include <vector>

#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/engine/records/hold_list.h"
#include "src/engine/records/step.h"
#include "src/engine/support/owned.h"
#include "src/engine/support/rare.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Agenda;
class Deadlocks;
class Holds;
class KeyHolders;
class Keys;
class Places;
class Queue;
class Scheduler;
class Steps;
class Wakeups;
struct Hold;
struct Waiter;

// What is to be settled before this input is over.
struct KeyAgenda {
  bool listed = false;
  bool may_be_free = false;
  bool head_gone = false;
};

struct KeySteps {
  StepList list;
  // Attempts of those who only ask whether they are the owner already: they wait until nothing else
  // is to be done, and there may be very many.
  StepList yielding;
  std::unique_ptr<const StoreFailure> trouble;  // what the store last said; null: it did as asked
  uint32_t refusals = 0;                        // in a row
  // The store could not be reached, or refused: the first step waits for the retry, or for kUp.
  bool blocked = false;

  bool empty() const { return list.empty() && yielding.empty(); }
};

// Who holds it, as the store last said, and when it was asked that.
struct HoldersInStore {
  std::vector<HolderState> holders;
  BootTime asked;
  // The store has shown the key as taken since its waiters came, and has not failed since.
  bool seen_taken = false;
};

struct KeyQueue {
  std::list<const Waiter*> waiters;  // in order of arrival
  const Waiter* head() const { return waiters.empty() ? nullptr : waiters.front(); }
};

// The daemon's places in the line that all daemons share.
struct KeyPlaces {
  uint32_t barging = 0;        // waiters that share the daemon's own place,
  bool in_store_line = false;  // which may stand there
  // While another daemon's waiter is first: how often, and since when, this one has passed the key
  // among its own.
  bool others_first = false;
  uint16_t own_handoffs = 0;
  BootTime own_since;
};

// A daemon has to claim the key until then.
struct KeyHandedOn {
  SharedText to;  // empty: none has
  BootTime claim_at = BootTime::Infinite();
  BootTime timer_at = BootTime::Infinite();
};

struct KeyWakeups {
  BootTime retry_at = BootTime::Infinite();
  BootTime timer_at = BootTime::Infinite();
  uint64_t subscribed_on = 0;  // that connection to the store
};

struct KeyTries {
  bool again = false;    // the key may have become free while a try was in flight
  uint32_t skipped = 0;  // steps that were not sent, since the key's timer last went off
};

// At who holds it, beside its steps.
struct KeyLook {
  bool under_way = false;
  BootTime next;  // at all of a crowd
};

// What is being done with a key, and what is known of others who want it.
struct KeyWork {
  KeyAgenda agenda;
  KeySteps steps;
  KeyQueue queue;
  KeyPlaces places;
  KeyTries tries;
  HoldersInStore in_store;
  KeyHandedOn handed_on;
  KeyWakeups wakeups;
  KeyLook look;
  bool is_known = false;  // as busy, to Keys

  // Nothing is lost where it is forgotten. What is blocked has a retry to come.
  bool is_over() const {
    return !agenda.listed && steps.empty() && queue.waiters.empty() && !places.others_first &&
           places.own_handoffs == 0 && !places.in_store_line && in_store.holders.empty() &&
           handed_on.to.empty() && wakeups.retry_at.is_infinite() && !look.under_way;
  }
};

// Most keys are held, and nothing else: there may be a million of them.
struct Key {
  LocalId id = 0;
  KeyName name;
  Owned<HoldList, Holds> holds;  // of sessions of this engine

  auto agenda() const { return Of<Agenda, &KeyWork::agenda>(); }
  auto steps() const { return Of<Steps, &KeyWork::steps>(); }
  auto queue() const { return Of<Queue, &KeyWork::queue>(); }
  auto places() const { return Of<Places, &KeyWork::places>(); }
  auto tries() const { return Of<Scheduler, &KeyWork::tries>(); }
  auto in_store() const { return Of<KeyHolders, &KeyWork::in_store>(); }
  auto handed_on() const { return Of<Places, &KeyWork::handed_on>(); }
  auto wakeups() const { return Of<Wakeups, &KeyWork::wakeups>(); }
  auto look() const { return Of<Deadlocks, &KeyWork::look>(); }

  // It is held, at most.
  bool is_quiet() const { return work_->is_over(); }
  // Nothing is going on with it any more.
  bool idle() const {
    return holds->empty() && queue()->waiters.empty() && steps()->empty() &&
           handed_on()->to.empty();
  }

 private:
  friend Keys;
  template <typename Part, auto kShare>
  Share<Part, kShare> Of() const {
    return Share<Part, kShare>(&work_);
  }

  mutable Rare<KeyWork> work_;
};

}  // namespace holdfast::engine
