// SPDX-License-Identifier: Apache-2.0
//
// Who waits for an answer to an acquire: found by its callers, in the order in which they came for
// each key, and until when. Owns the records of waiters. Whoever is answered is gone: its place in
// line is given up, and what it has under way at the store is undone (Steps::Abandon).
//
// Between two calls: each waiter has a key and at least one caller.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "absl/container/btree_set.h"
#include "src/base/large_map.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/command_log.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/steps.h"
#include "src/engine/holding/holds.h"
#include "src/engine/records/waiter.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/caller_index.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/shares.h"
#include "src/engine/support/timers.h"
#include "src/engine/waiting/bounds.h"
#include "src/engine/waiting/places.h"

namespace holdfast::engine {

class Queue {
 public:
  using All = IdMap<std::unique_ptr<Waiter>>;

  Queue(Turn* turn, Agenda* agenda, Outbox* outbox, Timers* timers, CommandLog* log,
        const Sessions* sessions, Steps* steps, const Holds* holds, Bounds* bounds, Places* places)
      : turn_(*turn),
        agenda_(*agenda),
        outbox_(*outbox),
        timers_(*timers),
        log_(*log),
        sessions_(*sessions),
        steps_(*steps),
        holds_(*holds),
        bounds_(*bounds),
        places_(*places) {}

  const Waiter* Find(LocalId id) const;
  const Waiter* Find(ReplyTo caller) const;
  // Of this owner, those that may wait for ever while it holds something; null: none.
  const IdSet* WaitsOf(const SharedText& owner) const;
  // The owner's first one in the key's line; null: there is none.
  const Waiter* FirstOf(const Key& key, const SharedText& owner) const;
  const All& all() const { return waiters_; }
  const Shares& shares() const { return shares_; }

  // A waiter's `order`, which it needs for the next. Who waited before on another stream has the
  // one of then.
  uint64_t OrderOf(const Waiter& waiter);
  // From now on it waits for its answer; with `in_line` behind those of its key who came before it.
  const Waiter& Add(std::unique_ptr<Waiter> waiter, const Key& key, bool in_line);
  // A retry of its command hears the answer too, and says how long the caller still waits.
  void Join(const Waiter& waiter, const Caller& caller, BootTime deadline);
  // The first one of the key goes behind the next where that came before it, unless it is at the
  // store. Answers whether it did.
  bool PutEarliestFirst(const Key& key);
  // It has to wait. False: its tenant has too many waiters, so it was refused and is gone.
  bool BeginWait(const Waiter& waiter);
  // The store is in a grace period, or not any more.
  void NoteGrace(const Waiter& waiter, bool in_grace);

  void Answer(const Waiter& waiter, const engine::Answer& answer);
  // Nobody is left to be answered, or everybody was.
  void Remove(const Waiter& waiter);
  // One caller takes its command back. False: it is no waiter's.
  bool Cancel(ReplyTo caller);
  // A unary call, or a stream that was no session's, is over.
  void OnChannelClosed(uint64_t channel);
  // Its session's streams before that one cannot hear an answer any more.
  void ForgetEarlierStreams(const Waiter& waiter, uint64_t channel);
  // Whether it came on a broken stream of a resumable session. Its client sends it again, maybe to
  // another daemon, and may even have released the lock there already.
  bool IsOrphan(const Waiter& waiter) const;
  void OnTimer(LocalId id);
  // Its time is over.
  void Expire(const Waiter& waiter);

  NotAcquired Refusal(const Waiter& waiter, NotAcquiredReason reason) const;
  // For one who does not wait, and has others in front.
  engine::Answer BusyAnswer(const Waiter& waiter) const;

 private:
  // They are const for other parts only.
  static Waiter& Mine(const Waiter& waiter) { return const_cast<Waiter&>(waiter); }
  void RegisterCaller(const Waiter& waiter, ReplyTo caller);

  Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  Timers& timers_;
  CommandLog& log_;
  const Sessions& sessions_;
  Steps& steps_;
  const Holds& holds_;
  Bounds& bounds_;
  Places& places_;
  All waiters_;
  Shares shares_;
  CallerIndex callers_;
  uint64_t last_order_ = 0;
  uint64_t last_of_before_ = 0;
  LargeMap<SharedText, IdSet> by_owner_;
  LargeMap<std::pair<LocalId, SharedText>, IdSet> by_key_and_owner_;
};

}  // namespace holdfast::engine
