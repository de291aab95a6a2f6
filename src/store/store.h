// SPDX-License-Identifier: Apache-2.0
//
// The Store interface: where holds are kept. One conformance suite
// (tests/conformance) runs against every implementation; the embedded store is
// the reference.
//
// What a store promises:
//  * Atomic: each request is one step on its key. Nothing of it is seen half done.
//  * Guarded: a hold is renewed, released or undone only by a matching HoldRef,
//    checked inside that step. Only ForceOp
//    does something to holds by hold_id alone.
//  * Leased: each hold has a deadline by the store's own clock; a hold past it
//    does not exist, and whoever touches the key drops it. One hold's renewal
//    moves no other hold's deadline.
//  * Tokens: each new ownership of a key has a greater token than every
//    earlier one, over restarts, flushes and expiry too.
//  * Incarnations: after a restart or loss of data in which holds may have been
//    forgotten, nothing is granted (InGrace) until the longest lease has passed.
//  * Re-entry and `op_id` replay as said at the request types; which modes go together, in
//    src/base/lock_modes.h.
//
// Of those who wait and watch it promises less, and says what bounds the harm:
//  * Lines: a place is taken, left and served in the same step as the attempt that asks for it, and
//    all daemons on the store see one line. A line may be lost (with the data, or after kLineExpiry
//    in which nobody looked after it), and a place of a daemon that is silent for kDaemonSilence is
//    passed over. Nobody is granted a key twice for it; a waiter loses its turn at most, and stands
//    in line again with its next attempt, at the latest kWakeRetry later.
//  * Handoff: the release that frees a key wholly keeps it in the same step for the daemon whose
//    place is first, and wakes that one alone. If nobody claims it within kClaimTime it is free,
//    and kUnclaimed passes it on. Without a line, all subscribers are woken. After a permit or a
//    reader has left, or a hold has run out, all are woken, too.
//  * Wake-ups (kWake) go to subscribers, in whichever daemon, after the step and not in it. One may
//    be lost or come too often: it is a reason to ask, never a grant. Whoever waits asks anyway
//    every kWakeRetry, and when Busy::free_in is over, which is the longest that a lost one costs.
//  * News (WatchOp) are told in the order of each key's steps, once each. Some may be lost: then
//    kNewsMissed comes in their place, and whoever watches looks again. A hold that ran out may be
//    told as late as the next touch of its key, or the watching daemon's own look-out for it.
//  * Audience: whoever watches says so anew every kWatchRefresh, which counts for kWatchSpan, and
//    daemons hear of it with their next answer (kAudience). Until then what only a daemon knows
//    (TellOp: who waits, the grants of a set, why a hold was lost) may not be told.
//
// Failures are answers (StoreFailure), never exceptions. Each request that HasAnswer()
// gets exactly one. A request submitted while the store
// cannot be reached is answered kUnreachable at once; one in flight when the
// connection breaks is answered kUnreachable with maybe_applied, and the store
// sees to it that it is not carried out after a later request of the same key
// was (by closing the old connection at the server before using a new one).
// Requests for one key are carried out in the order of submission.
//
// Threading: all calls, and all callbacks, happen on the one thread that owns
// the store (its event loop). A callback may be made from within Flush(), never
// from within Submit(). The listener must outlive the store.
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
  // See ToldTogether.
  virtual void OnTogether(bool /*begins*/) {}
};

// All that the store tells while this lives had happened when it was made, and is told without a
// pause: the listener need not read its clock for each. A store may do without it.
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

  // Begins to connect or to read its state; kUp follows, maybe from within the
  // first Flush(). A failure that waiting cannot cure (newer data, a folder that
  // another daemon uses, a refused password at the very first) is the answer here or a
  // kDown whose detail says so. Called once, before anything else.
  virtual absl::Status Start(StoreListener* listener) = 0;

  // Takes a request; it goes out with the next Flush().
  virtual void Submit(StoreRequest request) = 0;

  // Sends what was submitted. Called once at the end of each turn of the loop.
  virtual void Flush() = 0;

  // Ends the current grace period, because an operator vouches that no forgotten lock is in use.
  // kGrace follows on success. Later grace periods are not affected.
  virtual void EndGrace() {}

  // See directory.h. It lives as long as the store. Null: the store has none.
  virtual Directory* directory() { return nullptr; }

  // Empty unless the daemon itself forms a quorum of servers.
  virtual std::vector<StoreMember> members() const { return {}; }

  // For the log and for people: "redis://127.0.0.1:6379/0", without secrets.
  virtual std::string Describe() const = 0;

  // Closes connections and writes what has to be written. Nothing is answered after it.
  virtual void Stop() = 0;
};

}  // namespace holdfast
