// SPDX-License-Identifier: Apache-2.0
//
// Enforces the access policy. Every command is authorized here before another part sees it. A kind
// of command that has no check of its own needs the right `admin`.
//
// A new policy also applies to what is in progress, and changes nothing else:
//
//  * A hold whose key its identity may no longer acquire is lost (FORCED). As with a force-release,
//    the key moves only after the holder has acknowledged that, or its lease has ended.
//  * A waiter for such a key is refused, and a watch that may see nothing is ended.
//  * A session whose credential was removed is closed. If it outlives its stream and its identity
//    may still acquire, only its stream is ended, so that a client with a rotated token resumes and
//    keeps its locks. It is closed all the same if its stalled client could keep them for longer
//    than the longest lease.
//  * A sessionless lock can no longer be renewed, and ends with its lease.
#pragma once

#include "absl/status/status.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/usage_tracker.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/multikey/acquire_sets.h"
#include "src/engine/observe/watches.h"
#include "src/engine/session/session_lifecycle.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class Authorizer {
 public:
  Authorizer(Context* ctx, Holds* holds, Watchdog* watchdog, UsageTracker* usage, WaitQueue* queue,
             AcquireSets* sets, Watches* watches, SessionLifecycle* lifecycle)
      : ctx_(*ctx),
        holds_(*holds),
        watchdog_(*watchdog),
        usage_(*usage),
        queue_(*queue),
        sets_(*sets),
        watches_(*watches),
        lifecycle_(*lifecycle) {}

  // False: the command was refused, and its caller has the response.
  bool Admits(const Command& command) { return ctx_.policy == nullptr || Authorize(command); }
  // Whether the command opens a session that is over its quota. If so, it is moved from, and waits
  // while the store confirms the count (holding/usage_tracker.h).
  bool Defers(Command& command);

  void Handle(SetPolicy command);
  // One step of the deferred task kRevoke, which applies a new policy to the existing records.
  // False: it is done.
  bool ContinueRevoke(DeferredTask& task);

 private:
  bool Authorize(const Command& command);
  absl::Status Check(const OpenSession& command);
  absl::Status Check(const Acquire& command) const;
  absl::Status Check(const AcquireAll& command) const;
  absl::Status Check(const Renew& command) const;
  absl::Status Check(const Release& command) const;
  absl::Status Check(const Inspect& command) const;
  absl::Status Check(const List& command) const;
  absl::Status Check(const Watch& command) const;
  absl::Status Check(const ForceRelease& command) const;
  // These affect only the session of the stream that they arrive on.
  static absl::Status Check(const Feed&) { return absl::OkStatus(); }
  static absl::Status Check(const LostAck&) { return absl::OkStatus(); }
  static absl::Status Check(const Ping&) { return absl::OkStatus(); }
  static absl::Status Check(const Detach&) { return absl::OkStatus(); }
  template <typename Other>
  absl::Status Check(const Other& command) const {
    return Require(command.head, Action::kAdmin, {});
  }
  absl::Status Require(const CommandHead& head, Action action, const KeyName& name) const;
  absl::Status RequireSome(const CommandHead& head, Action action, const KeyName& prefix) const;

  // Each applies the new policy to one record, which may be gone.
  void ReviewSession(LocalId id);
  void ReviewSet(LocalId id);
  void ReviewWaiter(LocalId id);
  void ReviewHold(LocalId id);
  // Whether a request that was admitted earlier may still acquire the key.
  absl::Status Recheck(const CommandHead& head, const KeyName& name) const;

  Context& ctx_;
  Holds& holds_;
  Watchdog& watchdog_;
  UsageTracker& usage_;
  WaitQueue& queue_;
  AcquireSets& sets_;
  Watches& watches_;
  SessionLifecycle& lifecycle_;
};

}  // namespace holdfast::engine
