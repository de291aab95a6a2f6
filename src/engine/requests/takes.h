// SPDX-License-Identifier: Apache-2.0
//
// Acquires, from the request to a place in line; what the store answers them is in grants.h. Owns
// nothing: who waits is in the queue.
#pragma once

#include <memory>
#include <optional>

#include "src/engine/core/agenda.h"
#include "src/engine/core/announcer.h"
#include "src/engine/core/command_log.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/steps.h"
#include "src/engine/holding/holds.h"
#include "src/engine/requests/retries.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/bounds.h"
#include "src/engine/waiting/queue.h"

namespace holdfast::engine {

class Takes {
 public:
  Takes(Turn* turn, Agenda* agenda, Outbox* outbox, CommandLog* log, Sessions* sessions, Keys* keys,
        Announcer* announcer, Steps* steps, const Holds* holds, Bounds* bounds, Queue* queue,
        Retries* retries)
      : turn_(*turn),
        agenda_(*agenda),
        outbox_(*outbox),
        log_(*log),
        sessions_(*sessions),
        keys_(*keys),
        announcer_(*announcer),
        steps_(*steps),
        holds_(*holds),
        bounds_(*bounds),
        queue_(*queue),
        retries_(*retries) {}

  void Handle(Acquire&& command);
  // Of a waiter that says whatever an acquire's does (waiter.h): refused at once, or in line.
  void Start(std::unique_ptr<Waiter> waiter);
  // Whether a new request for so many keys may begin. If not, it has been refused: the daemon
  // drains, or its caller is over its rate.
  bool Admit(const CommandHead& head, const SharedText& ns, size_t keys);
  // To be called for every acquire, repeated or not. An error refuses one that is not in the
  // command log: it may be the late copy of a refused re-entry, whose grant nobody would release.
  absl::Status NoteReentry(const Session* session, const KeyName& name, const SharedText& owner);
  absl::Status NoteReentries(const Session* session, const AcquireAll& command);

 private:
  // Whether it is a re-entry that a resume repeats, and that the hold's count may include already.
  bool MayBeCounted(const Session& session, const Acquire& command) const;
  // Whether the command was answered, or joined to its first copy. If not, and it was run before,
  // the waiter says that it only asks the store for what is left of it.
  bool WasRunBefore(bool on_stream, Waiter* waiter);
  absl::Status RoomFor(const Waiter& waiter, const Key& key) const;

  Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  CommandLog& log_;
  Sessions& sessions_;
  Keys& keys_;
  Announcer& announcer_;
  Steps& steps_;
  const Holds& holds_;
  Bounds& bounds_;
  Queue& queue_;
  Retries& retries_;
};

// What an acquire, or each of a set, gets where its command leaves that to the daemon.
struct Terms {
  absl::Duration lease;
  absl::Duration max_hold;  // infinite: none
};
Terms TermsOf(std::optional<absl::Duration> lease, std::optional<absl::Duration> max_hold,
              const Session* session, const EngineOptions& options);

}  // namespace holdfast::engine
