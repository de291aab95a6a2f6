// SPDX-License-Identifier: Apache-2.0
//
// A pending request to the store that changes who holds a key or waits for it.
//
// One owner's requests for a key are sent one at a time, except for the release and the attempt of
// a handoff. So a request whose response was lost is repeated or undone before anything else
// happens to its hold. core/key_requests.h keeps the queue, and waiting/pipelining.h says which
// requests travel together.
#pragma once

#include <list>
#include <optional>
#include <variant>

#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

struct Waiter;

enum class AttemptKind {
  kTry,     // a waiter at the front of the queue tries to acquire the key
  kProbe,   // a later waiter asks whether its owner holds the key, and re-enters it if so
  kReplay,  // a retry reads the grant of a command that has run before
};

// An attempt to acquire the key for a waiter.
struct AcquireAttempt {
  AttemptKind kind = AttemptKind::kTry;
  Waiter* waiter = nullptr;  // null: the waiter has gone since
  Place place = {};          // its entry in the store's wait queue, as sent
  QueueAction queue = QueueAction::kNone;
  // The key had no room, and it is only a guess that it has now, as after a wake-up.
  bool speculative = false;
};

// A client's release of one count of a hold.
struct ReleaseOne {
  LocalId id = 0;        // of this release
  Callers callers = {};  // empty: they got UNAVAILABLE, and the release goes on regardless
  SharedText log_key = {};
  bool owed = false;  // a sessionless release that may have been applied, so it must be completed
  std::optional<uint32_t> exit_code = std::nullopt;  // as in the Release
};

// The release of a whole hold that no client asked for, as at the end of a session.
struct Cleanup {
  bool timed_out = false;  // as in ReleaseOp
};

// Reverts an acquire whose grant is not wanted, as if it had never been granted.
struct UndoGrant {
  bool granted = false;  // the store has confirmed the grant; otherwise the outcome is unknown
};

// Leaves the store's wait queue, or passes on a key that another daemon has not claimed.
struct PassOn {
  Place place;
  PassOnOp::Kind kind = PassOnOp::Kind::kLeave;
};

struct KeyRequest {
  std::variant<AcquireAttempt, ReleaseOne, Cleanup, UndoGrant, PassOn> what;
  HoldRef ref;  // unset in a PassOn
  SharedText op_id;
  LocalId hold = 0;  // the record of the hold that a ReleaseOne or UndoGrant changes, if it has one

  bool is_low_priority = false;  // it is in RequestQueue::low_priority
  uint64_t id = 0;               // the StoreRequest that is in flight or has completed it, or 0
  BootTime sent;                 // when it was last sent
  uint64_t sent_epoch = 0;       // the epoch that it had then
  bool maybe_applied = false;    // the store may have applied it when it was sent before
  // When the request becomes stale. A release is then dropped, because its hold has expired in the
  // store; but it is kept for as long as the hold has a record. An attempt is restarted under a new
  // hold id, because the hold that it may have created is about to expire, and a repeat would reuse
  // that hold's id.
  BootTime drop_at = BootTime::Infinite();

  bool in_flight() const { return id != 0; }
  // These are null for another kind of request.
  AcquireAttempt* attempt() { return std::get_if<AcquireAttempt>(&what); }
  const AcquireAttempt* attempt() const { return std::get_if<AcquireAttempt>(&what); }
  ReleaseOne* release() { return std::get_if<ReleaseOne>(&what); }
  const ReleaseOne* release() const { return std::get_if<ReleaseOne>(&what); }
  bool is_attempt(AttemptKind kind) const {
    return attempt() != nullptr && attempt()->kind == kind;
  }
};

// Whether it is a ReleaseOne, a Cleanup or an UndoGrant.
inline bool IsRelease(const KeyRequest& request) {
  return request.attempt() == nullptr && !std::holds_alternative<PassOn>(request.what);
}

inline ReleaseKind KindOf(const KeyRequest& request) {
  if (std::holds_alternative<ReleaseOne>(request.what)) return ReleaseKind::kOne;
  return std::holds_alternative<Cleanup>(request.what) ? ReleaseKind::kAll : ReleaseKind::kUndo;
}

using RequestList = std::list<KeyRequest>;
using RequestIt = RequestList::const_iterator;

}  // namespace holdfast::engine
