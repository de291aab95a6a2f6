// SPDX-License-Identifier: Apache-2.0
//
// Keeps waiting fair between daemons. The store has one wait queue for each key, the shared queue,
// which orders the daemons. A released key is reserved for the daemon whose entry is first, and
// that daemon must claim it in time. This part tracks this daemon's entries (Place), and passes on
// a key that another daemon has not claimed.
//
// A FIFO waiter has an entry of its own, and all barging (non-FIFO) waiters of a daemon share one.
// The order of this daemon's own waiters is in wait_queue.h.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/context.h"

namespace holdfast::engine {

class SharedQueue {
 public:
  explicit SharedQueue(Context* ctx) : ctx_(*ctx) {}

  // The waiter enters or leaves the key's local wait queue. Leave also removes its entry from the
  // store, unless other waiters share that.
  void Join(Waiter& waiter);
  void Leave(Waiter& waiter);

  // The waiter's next request to the store, with what it does in the shared queue.
  AcquireAttempt ForAttempt(Waiter& waiter, AttemptKind kind) const;
  // The attempt was not granted, or its outcome is unknown. So the entry that it asked for may
  // exist.
  void NoteEntered(Key& key, const AcquireAttempt& attempt);
  void NoteRefused(Waiter& waiter, const AcquireAttempt& attempt);
  void NoteGranted(Waiter& waiter, const AcquireAttempt& attempt, const Granted& granted);
  // For every grant, even one that nobody receives: its undo hands the key on, as a release does.
  // A replay or a re-entry does not count.
  void CountHandoff(Key& key, const Granted& granted);
  // The waiter's grant is undone. A FIFO waiter's next attempt enters the queue at its old
  // position.
  static void NoteGaveWay(Waiter& waiter);

  // Whether a release may hand the key to this daemon's first waiter. While another daemon is
  // first, that is allowed only for a barging waiter, and within kMaxOwnHandoffs and kMaxOwnTime.
  // `sessionless` describes the released hold.
  bool MayHandOffLocally(const Key& key, bool sessionless) const;

  // The store keeps the key for `daemon` for `kept_for`. Does nothing if `daemon` is empty.
  void NoteReserved(Key& key, const SharedText& daemon, absl::Duration kept_for);
  // That time is over, so the key is passed on if the daemon has not claimed it.
  void OnClaimTimer(LocalId key);
  void OnPassedOn(Key& key, const PassOn& request, const StoreReply& reply);
  // The store reports that a key was released, or reserved for a daemon.
  void OnWake(const StoreEvent& event);

 private:
  Context& ctx_;
};

}  // namespace holdfast::engine
