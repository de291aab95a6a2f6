// SPDX-License-Identifier: Apache-2.0
//
// Decides when a key's waiters try to acquire it, and sends the key's requests to the store.
// Other parts only queue requests (records/key_request.h) and note changed keys on the agenda, the
// list of follow-up work for the current input. Settle acts on each of those keys.
//
//  * A key's requests are sent without waiting for each other, as far as pipelining.h allows. In a
//    handoff, a waiter's attempt goes with a release, and the store applies both atomically.
//  * The first waiter tries when the store announces a release, and at its retry time, because an
//    announcement can be lost. Readers and permits behind it try when a grant has left room.
//  * A request that fails for a temporary reason blocks its key, and is repeated with backoff.
#pragma once

#include <cstdint>
#include <optional>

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
  // The key was granted, so earlier signs that it may be free are stale. With `has_room`, the first
  // waiter can join the holders, and some behind it try too.
  void NoteGranted(Key& key, Mode held, bool has_room);
  // The store has answered the attempt with `busy`, or with InGrace if that is null. Only Busy
  // answers other waiters.
  static void NoteRefused(Key& key, const KeyRequest& request, const Busy* busy);
  void OnTimer(LocalId key);
  // Subscribes to the key's releases, if it has waiters and another daemon may release it.
  void Subscribe(Key& key);
  void OnSubscribed(LocalId key, const StoreReply& reply);
  bool IsSubscribed(const Key& key) const;

  // Fails the key's acquires that do not wait, except for those whose attempts are in flight.
  void FailTriesThatDoNotWait(Key& key, const absl::Status& status);

 private:
  void TryNext(Key& key);
  // The waiter's pending try, or its probe if that will be sent as a try.
  static std::optional<RequestIt> QueuedTry(const Waiter& waiter);
  void SendNext(Key& key);
  // Responds to the try-acquires that the key's last refusal answers. False: more of them follow
  // once other clients have been served.
  bool ShareRefusal(Key& key);
  // Whether this input has disposed of enough of the key's requests. Its timer then continues.
  bool Yields(Key& key);
  // Whether the attempt has to wait because of a quota or a limit.
  bool AwaitsRoom(const Key& key, Waiter& waiter);
  // Each disposes of the request if it need not go to the store, and returns whether it did.
  bool Skip(Key& key, RequestIt at);
  bool SkipProbe(Key& key, RequestIt at);
  // Refuses the waiter, or postpones its try until its tenant's other tries have ended.
  bool SkipOverLimit(Key& key, RequestIt at);
  // Sends a waiter's attempt right behind the release, if one should go with it.
  void HandOff(Key& key, RequestIt release);
  void Send(Key& key, RequestIt at);
  void SendAttempt(Key& key, RequestIt at, bool hands_off);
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
