// SPDX-License-Identifier: Apache-2.0
//
// Decides when a key's first waiter tries to acquire it, and sends the key's requests to the store.
// Other parts only queue requests (records/key_request.h) and note changed keys on the agenda, the
// list of follow-up work for the current input. Settle acts on each of those keys.
//
//  * A key has one request in flight. The exception is a handoff: the first waiter's attempt goes
//    with a release, and the store applies both atomically.
//  * Only the first waiter tries for a free key. It tries when the store announces a release, and
//    at its retry time, because an announcement can be lost.
//  * A request that fails for a temporary reason blocks its key, and is repeated with backoff.
#pragma once

#include <cstdint>

#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/support/fair_queue.h"
#include "src/engine/waiting/admission.h"
#include "src/engine/waiting/shared_queue.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class Scheduler {
 public:
  Scheduler(Context* ctx, Holds* holds, Admission* admission, SharedQueue* shared_queue,
            WaitQueue* queue)
      : ctx_(*ctx),
        holds_(*holds),
        admission_(*admission),
        shared_queue_(*shared_queue),
        queue_(*queue) {}

  // Lets the first waiter try if it should, sends what can be sent, and deletes an idle key.
  void Settle(const Agenda::DueKey& due);
  // Sends the requests that waited because the store's limit on requests in flight was reached.
  void SendQueued();

  // ---- The response to a KeyRequest. The part that handles it runs between these two calls.

  // Removes the request, and returns it as a list of one. The list is empty if the request will be
  // repeated, or is unknown.
  RequestList TakeCompleted(Key& key, const StoreReply& reply);
  void AfterReply(Key& key, const KeyRequest& completed);

  // ---- Retries

  // Replaces the time at which the first waiter tries again.
  void RetryAt(Key& key, BootTime at);
  // The delay before the next attempt on a key whose holder announces no release.
  absl::Duration NextPoll();
  // The key was granted, so earlier signs that it may be free are stale.
  static void NoteGranted(Key& key);
  void OnTimer(LocalId key);
  // Subscribes to the key's releases, if it has waiters and another daemon may release it.
  void Subscribe(Key& key);
  void OnSubscribed(LocalId key, const StoreReply& reply);
  bool IsSubscribed(const Key& key) const;

  // Fails the key's acquires that do not wait, except for one whose attempt is in flight.
  void FailTriesThatDoNotWait(Key& key, const absl::Status& status);

 private:
  void TryNext(Key& key);
  // The first waiter's try in the key's requests, or the end of that list.
  RequestIt QueuedTry(const Key& key) const;
  void SendNext(Key& key);
  // Each disposes of the first request if it need not go to the store, and returns whether it did.
  bool SkipFirst(Key& key);
  bool SkipProbe(Key& key, const KeyRequest& probe);
  // Refuses the waiter, or postpones its try until its tenant's other tries have ended.
  bool SkipOverLimit(Key& key, const KeyRequest& request);
  // Whether the first waiter's attempt should go with this request.
  bool CanHandOff(const Key& key, const KeyRequest& request) const;
  void Send(Key& key, RequestIt at);
  void SendAttempt(Key& key, RequestIt at);
  // Whether the session's own later epoch may have fenced the request out. While a hash slot of a
  // Redis Cluster migrates, renewals overtake the requests that wait for it.
  bool WasOvertaken(const KeyRequest& request, const StoreReply& reply) const;
  void OnFailure(Key& key, RequestIt at, const StoreFailure& failure);
  void Unsubscribe(Key& key);

  Context& ctx_;
  Holds& holds_;
  Admission& admission_;
  SharedQueue& shared_queue_;
  WaitQueue& queue_;
  FairQueue queued_;
  BootTime last_poll_;
};

}  // namespace holdfast::engine
