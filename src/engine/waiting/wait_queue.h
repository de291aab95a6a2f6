// SPDX-License-Identifier: Apache-2.0
//
// The table of waiters, each key's wait queue at this daemon, and the waiters' deadlines. A waiter
// is an acquire that has no response yet (records/waiter.h).
//
// A waiter is deleted with its response. It then leaves the store's wait queue (shared_queue.h),
// and whatever its requests to the store may have acquired is undone (KeyRequests::Abandon).
//
// Between two calls, each waiter has a key and at least one caller.
#pragma once

#include <memory>
#include <utility>

#include "src/base/large_map.h"
#include "src/engine/core/context.h"
#include "src/engine/support/connection_shares.h"
#include "src/engine/waiting/admission.h"
#include "src/engine/waiting/shared_queue.h"

namespace holdfast::engine {

class WaitQueue {
 public:
  using All = IdMap<std::unique_ptr<Waiter>>;

  WaitQueue(Context* ctx, Admission* admission, SharedQueue* shared_queue)
      : ctx_(*ctx), admission_(*admission), shared_queue_(*shared_queue) {}

  // ---- Lookups. A pointer is null if there is no such waiter.

  Waiter* Find(LocalId id) const;
  Waiter* Find(ReplyTo caller) const;
  Waiter& Get(LocalId id) const { return NotNull(Find(id)); }
  // The owner's waiters that can be part of a deadlock (Waiter::may_block).
  const IdSet* WaitsOf(const SharedText& owner) const;
  // The owner's oldest waiter in the key's queue.
  Waiter* FirstOf(const Key& key, const SharedText& owner) const;
  const All& all() const { return waiters_; }
  // How many waiters each connection has, so that the daemon's limit is shared fairly.
  const ConnectionShares& shares() const { return shares_; }

  // ---- Waiting

  // The Waiter::order for Add. A waiter that began on an earlier stream gets the order of that
  // time.
  uint64_t OrderOf(const Waiter& waiter);
  // With `queued`, the waiter also enters the key's queue, behind those that arrived before it.
  Waiter& Add(std::unique_ptr<Waiter> waiter, Key& key, bool queued);
  // Adds a retry of the command as a caller. An earlier `deadline` replaces the waiter's.
  void Join(Waiter& waiter, const Caller& caller, BootTime deadline);
  // Swaps the key's first two waiters if the second arrived earlier and the first has no pending
  // attempt. Returns whether it did.
  bool PutEarliestFirst(Key& key);
  // The waiter has to wait. False: its tenant has too many waiters, so it was refused and deleted.
  bool BeginWait(Waiter& waiter);
  // The store has refused an attempt. A waiter that may not go on waiting gets its response.
  // Returns whether it still waits.
  bool OnRefused(Waiter& waiter, bool in_grace);

  // ---- The end of a wait

  // Sends the response to all callers, and deletes the waiter.
  void Respond(Waiter& waiter, const Response& response);
  // Deletes the waiter without a response.
  void Remove(Waiter& waiter);
  // One caller cancels its command. False: no waiter has that caller.
  bool Cancel(ReplyTo caller);
  // A unary call has ended, or a stream that had no session.
  void OnChannelClosed(uint64_t channel);
  // Drops the callers on the session's streams before `channel`, which can get no response.
  void ForgetEarlierStreams(Waiter& waiter, uint64_t channel);
  void OnTimer(LocalId id);
  // The deadline has passed. The response says that the key is busy only if the store has shown
  // that.
  void Expire(Waiter& waiter);

  // Whether the waiter came on a broken stream of a resumable session. Its client sends the acquire
  // again, maybe to another daemon, and may even have released the lock there already.
  bool IsOrphan(const Waiter& waiter) const;
  NotAcquired Refusal(const Waiter& waiter, NotAcquiredReason reason) const;
  // Whether a try-acquire needs no request of its own, because it could not pass the first waiter,
  // which waits for a key that the store has shown as taken.
  static bool IsKnownBusy(const Waiter& waiter, BootTime now);
  // The response to a try-acquire that has other waiters in front of it.
  Response BusyResponse(const Waiter& waiter) const;

 private:
  void RegisterCaller(const Waiter& waiter, ReplyTo caller);

  Context& ctx_;
  Admission& admission_;
  SharedQueue& shared_queue_;
  All waiters_;
  ConnectionShares shares_;
  CallerIndex callers_;
  uint64_t last_order_ = 0;
  uint64_t last_resumed_order_ = 0;
  LargeMap<SharedText, IdSet> by_owner_;
  LargeMap<std::pair<LocalId, SharedText>, IdSet> by_key_and_owner_;
};

}  // namespace holdfast::engine
