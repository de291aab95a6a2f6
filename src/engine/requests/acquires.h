// SPDX-License-Identifier: Apache-2.0
//
// The first half of an acquire: validates the command, recognizes a retry, and checks the limits.
// It then adds a waiter, the record of an unanswered acquire, to the key's wait queue, and queues
// the waiter's first attempt, its request to the store, if it needs one. grants.h handles the
// store's response.
#pragma once

#include <memory>
#include <optional>

#include "src/engine/core/context.h"
#include "src/engine/requests/retries.h"
#include "src/engine/waiting/admission.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class Acquires {
 public:
  Acquires(Context* ctx, Admission* admission, WaitQueue* queue, Retries* retries)
      : ctx_(*ctx), admission_(*admission), queue_(*queue), retries_(*retries) {}

  void Handle(Acquire&& command);

  // The rest serves AcquireAll too.

  // Queues a waiter whose command, callers and deadline are set, or refuses it at once.
  void Start(std::unique_ptr<Waiter> waiter);
  // Whether a new request for `keys` keys may begin. If not, it has been refused: the daemon
  // drains, or its caller is over its rate quota.
  absl::Status Admit(const CommandHead& head, const SharedText& ns, size_t keys);
  // Notes a re-entry that arrives before its session's resume is confirmed. Call it for every
  // acquire, repeated or not. It returns an error if such a re-entry has also come on another
  // stream with the same secret. The caller must then refuse the acquire unless it is in the
  // command log: it may be the late copy of a refused re-entry, whose grant no client would
  // release.
  absl::Status NoteReentry(Session* session, const KeyName& name, const SharedText& owner);
  absl::Status NoteReentries(Session* session, const AcquireAll& command);

 private:
  // Whether it is a re-entry that a resume repeats, and that the hold's count may include already.
  bool MayBeCounted(const Session& session, const Acquire& command) const;
  // True if the command is a retry that has its response or has joined its first copy. A retry that
  // must ask the store gets Waiter::replay_only instead.
  bool WasRunBefore(bool on_stream, Waiter* waiter);
  absl::Status RoomFor(const Waiter& waiter, const Key& key) const;

  Context& ctx_;
  Admission& admission_;
  WaitQueue& queue_;
  Retries& retries_;
};

// The lease and the max hold of an acquire, with the defaults filled in.
struct HoldTimes {
  absl::Duration lease;
  absl::Duration max_hold;  // infinite: none
};
HoldTimes TimesOf(std::optional<absl::Duration> lease, std::optional<absl::Duration> max_hold,
                  const Session* session, const EngineOptions& options);

}  // namespace holdfast::engine
