// SPDX-License-Identifier: Apache-2.0
//
// The interface of a store, which keeps the holds. src/base/store_types.h specifies each request.
// The embedded store is the reference, and tests/conformance runs one suite against all stores.
//
// Mutual exclusion rests on these guarantees:
//  * Atomic: a request changes its key in one step.
//  * Guarded: only a matching HoldRef renews, releases or undoes a hold, and the check is part of
//    that step. The exception is ForceOp, which needs only the key.
//  * Leased: a hold has a deadline on the store's own clock. After that it does not exist, and the
//    next request for its key removes it. A renewal moves no other hold's deadline.
//  * Fenced: each new ownership of a key has a greater token than every earlier one, also after a
//    restart, a flush or an expiry.
//  * Paused after a loss: if the store may have lost holds, it grants nothing (InGrace) until the
//    longest lease has passed, or every daemon has reclaimed its holds.
//
// Waiters and watchers get weaker guarantees. A fault there costs time, but never a second holder:
//  * Wait queues: all daemons see one queue for each key, which changes atomically with the
//    attempt. The queue is lost with the data, or after kLineExpiry without use. The entries of a
//    daemon that is silent for kDaemonSilence are skipped. A waiter then loses its position at
//    worst, and enters the queue again with its next attempt, within kWakeRetry.
//  * Handoff: a release that frees the whole key also reserves it for the daemon whose entry is
//    first, and wakes only that one. After kClaimTime the key is free, and kUnclaimed passes it on.
//    All subscribers are woken if the queue is empty, if a permit or a reader has left, or if a
//    hold has expired.
//  * Wake-ups (kWake) are sent after the change, and may be lost or repeated. One is a reason to
//    try, never a grant. A waiter also tries every kWakeRetry and after Busy::free_in, which bounds
//    the cost of a lost one.
//  * Watch events come once each, in the order of each key's changes. If some are lost, kNewsMissed
//    comes in their place, and the watcher must list the keys again. An expiry may be reported only
//    at the next request for its key, or when the watching daemon checks for it.
//  * Whether any daemon watches: a watching daemon registers every kWatchRefresh, and that lasts
//    for kWatchSpan. Other daemons learn of it with their next response (kAudience). Until then
//    they may not publish the events that only they know (TellOp).
//
// Failures are responses (StoreFailure), never exceptions. Each request that HasAnswer() gets
// exactly one response, and the requests for one key are applied in the order of their submission.
// Only a renewal or a release may pass other owners' requests.
//
// While the store is down, a request fails with kUnreachable at once. A request in flight when the
// connection breaks fails with kUnreachable and `maybe_applied`. It is never applied after a later
// request for its key, because the store closes or fences out the old connection at the server
// before it uses a new one.
//
// Threading: all calls and callbacks happen on the thread that owns the store's event loop. A
// callback may come from within Flush(), but never from within Submit(). The listener must outlive
// the store.
#pragma once

#include <string>
#include <vector>

#include "src/base/store_types.h"

namespace holdfast {

class Directory;

// One of several servers that a daemon uses at the same time.
struct StoreMember {
  std::string name;  // as Store::Describe()
  bool up = false;
};

class StoreListener {
 public:
  virtual ~StoreListener() = default;
  virtual void OnStoreReply(StoreReply reply) = 0;
  virtual void OnStoreEvent(StoreEvent event) = 0;
  // A batch of responses and events begins or ends. See ToldTogether.
  virtual void OnTogether(bool /*begins*/) {}
};

// Marks a batch of responses and events that had all arrived when this object was created. The
// listener can then read its clock once for the whole batch. Using it is optional.
class ToldTogether {
 public:
  explicit ToldTogether(StoreListener* listener) : listener_(listener) {
    if (listener_ != nullptr) listener_->OnTogether(true);
  }
  ~ToldTogether() {
    if (listener_ != nullptr) listener_->OnTogether(false);
  }
  ToldTogether(const ToldTogether&) = delete;
  ToldTogether& operator=(const ToldTogether&) = delete;

 private:
  StoreListener* const listener_;
};

class Store {
 public:
  virtual ~Store() = default;

  // Begins to connect, or to read the stored state. Call it once, before anything else. kUp
  // follows, possibly from within the first Flush(). A permanent failure is returned here, or
  // reported as a kDown with its cause: for example a newer format, a folder in use, or a wrong
  // password.
  virtual absl::Status Start(StoreListener* listener) = 0;

  // Queues a request until the next Flush().
  virtual void Submit(StoreRequest request) = 0;

  // Sends the queued requests. It is called at the end of each loop iteration.
  virtual void Flush() = 0;

  // Ends the current grace period, because an operator vouches that no forgotten lock is in use.
  // kGrace follows on success. Later grace periods are not affected.
  virtual void EndGrace() {}

  // See directory.h. It lives as long as the store. Null: the store has none.
  virtual Directory* directory() { return nullptr; }

  // Empty unless the daemon itself forms a quorum of servers.
  virtual std::vector<StoreMember> members() const { return {}; }

  // For logs and status pages, without secrets: "redis://127.0.0.1:6379/0".
  virtual std::string Describe() const = 0;

  // Closes connections and writes pending state. No response or event follows.
  virtual void Stop() = 0;
};

}  // namespace holdfast
