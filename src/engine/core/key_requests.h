// SPDX-License-Identifier: Apache-2.0
//
// Keeps each key's queue of pending store requests (records/key_request.h): their order, and what
// happens to a request that fails or whose caller has gone. waiting/scheduler.h decides when they
// are sent.
//
// An attempt is a request to acquire the key for a waiter. It is a try if the waiter is at the
// front of the wait queue, and otherwise a probe, which succeeds only as a re-entry. A replay is an
// attempt that only reads an earlier grant. An undo reverts a grant that its caller never got, and
// a cleanup is a release that no client asked for.
//
// Between two calls, the requests that have been sent are at the front of a key's list. An attempt
// and its waiter point to each other.
#pragma once

#include <optional>

#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/command_log.h"
#include "src/engine/core/outbox.h"
#include "src/engine/records/hold.h"
#include "src/engine/records/key.h"
#include "src/engine/records/key_request.h"
#include "src/engine/records/waiter.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

class KeyRequests {
 public:
  KeyRequests(Environment* env, Agenda* agenda, Outbox* outbox, CommandLog* log)
      : env_(*env), agenda_(*agenda), outbox_(*outbox), log_(*log) {}

  // ---- Adding requests. They go to the end of the queue unless stated otherwise.

  void AddAttempt(Waiter& waiter, AttemptKind kind);
  // These two pass other owners' attempts that have not been sent, and queue upkeep. `hold` is null
  // for a sessionless lock.
  void AddRelease(Key& key, const Hold* hold, HoldRef&& ref, ReleaseOne&& release,
                  SharedText&& op_id);
  void AddCleanup(Key& key, HoldRef ref, Cleanup cleanup = {});
  // Reverts the grant of `op_id`, if there was one, before any request that has not been sent.
  // `hold` is the record that counts the grant, or null.
  void AddUndo(Key& key, HoldRef ref, SharedText op_id, const Hold* hold, bool granted);
  // Replaces an undo whose op the store no longer remembers by a release of one count, also
  // before any request that has not been sent.
  void AddForgottenUndo(Key& key, const KeyRequest& undo, LocalId hold);
  // Leaves the store's wait queue, or passes on a key that another daemon has not claimed.
  void AddPassOn(Key& key, Place place, PassOnOp::Kind kind);

  // ---- Their order

  // Puts a try of the waiter right behind the release, for a handoff, and returns it. It is the
  // `queued` one, or else a new one.
  RequestIt PutBehind(RequestIt release, Waiter& waiter, std::optional<RequestIt> queued);
  // Promotes the waiter's probes, so that they go before its owner's next release.
  void RaisePriority(Waiter& waiter);

  // ---- Sending and completing them

  // Stores an attempt as it is about to be sent.
  void SetAttempt(Key& key, RequestIt at, const AcquireAttempt& as_sent);
  // A low-priority request moves to the end of the list.
  void NoteSent(Key& key, RequestIt at, uint64_t id, uint64_t epoch);
  // The request has had no effect, and is to be sent again at once.
  void Repeat(Key& key, RequestIt at);
  // Removes a request that has its response, and clears the key's failure. Returns a list of one.
  RequestList TakeCompleted(Key& key, RequestIt at);
  // Removes a request without sending it. The callers of a release get the store's last failure.
  void Drop(Key& key, RequestIt at);
  // Detaches a departing waiter from its attempts. One that may have been applied is undone; one in
  // flight is undone if its response is a grant.
  void Abandon(Waiter& waiter);
  // The release must be pending and have a `command_id`.
  Callers* CallersOfRelease(LocalId release);

  // ---- Failures of the store

  // Blocks the key. The request keeps its position, to be repeated.
  void NoteFailure(Key& key, RequestIt at, const StoreFailure& failure);
  static void Unblock(Key& key);
  // Undoes an attempt that may have been applied, and queues a new one.
  void Restart(Key& key, RequestIt at);
  // Responds to the callers of a release. It stays queued if its hold has a record, or if it may
  // have been applied.
  void FailRelease(Key& key, RequestIt at, const StoreFailure& failure);

 private:
  // Moves a request from either list into `list`, in front of `before`.
  void Move(Key& key, RequestIt at, RequestIt before);
  // The caller fills in the new request.
  RequestList::iterator Insert(Key& key, RequestIt before);
  // Removes an attempt from its waiter's `requests`.
  static void Unlink(RequestIt at);
  // For an attempt that is not in flight and has no waiter.
  void DropOrUndo(Key& key, RequestIt at);

  Environment& env_;
  Agenda& agenda_;
  Outbox& outbox_;
  CommandLog& log_;
  LargeMap<LocalId, RequestList::iterator> releases_;  // those that have a `command_id`
};

}  // namespace holdfast::engine
