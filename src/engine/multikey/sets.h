// SPDX-License-Identifier: Apache-2.0
//
// Several keys at once, all or nothing (AcquireAll). For each key an ordinary acquire is run, with
// the engine as its caller. Where the daemon knows of nobody who has or wants any of them, all are
// tried at the same time: one round trip for all. Else, or if that fails, one after the other, in
// the order of the keys:
//
//  * Nothing held: wait in the line of one key, the lowest or the one that was busy last.
//  * Some held, next key above all of them: wait until the partial hold is kMaxPartialHold old.
//  * Some held, next key below one of them: try once.
//
// Where the next key is not had in time, what is held is undone and the set waits for that key
// first. So sets wait for each other upwards only, which closes no cycle, and for others never
// longer than the bound.
//
// Owns the records of sets that are not answered yet.
#pragma once

#include <memory>

#include "src/base/large_map.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/multikey/acquire_set.h"
#include "src/engine/requests/releases.h"
#include "src/engine/requests/retries.h"
#include "src/engine/requests/takes.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/caller_index.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/queue.h"

namespace holdfast::engine {

class Sets {
 public:
  using All = LargeMap<LocalId, std::unique_ptr<AcquireSet>>;

  Sets(Turn* turn, Agenda* agenda, Outbox* outbox, Timers* timers, CommandLog* log,
       const Sessions* sessions, const Keys* keys, Announcer* announcer, Holds* holds,
       Watchdog* watchdog, Queue* queue, Retries* retries, Takes* takes, Releases* releases)
      : turn_(*turn),
        agenda_(*agenda),
        outbox_(*outbox),
        timers_(*timers),
        log_(*log),
        sessions_(*sessions),
        keys_(*keys),
        announcer_(*announcer),
        holds_(*holds),
        watchdog_(*watchdog),
        queue_(*queue),
        retries_(*retries),
        takes_(*takes),
        releases_(*releases) {}

  void Handle(AcquireAll command);
  // Of one of the acquires that the sets have under way.
  void OnAnswer(Reply reply);
  void OnTimer(LocalId set);
  // One caller takes its command back.
  void Cancel(ReplyTo caller);
  void OnChannelClosed(uint64_t channel);
  // Its session's streams before that one cannot hear an answer any more.
  void ForgetEarlierStreams(LocalId set, uint64_t channel);
  // An operator has ended a hold of that key, or all of them where the id is empty.
  void NoteTakenAway(const KeyName& name, absl::string_view hold_id);
  // Takes back what it has and had under way, answers and forgets it; null: it is gone.
  void End(LocalId set, const Answer& answer);

  const All& all() const { return sets_; }

 private:
  bool WasRunBefore(AcquireAll* command, bool on_stream, AcquireSet* set);
  bool MayTryAtOnce(const AcquireSet& set) const;
  // Goes for the next key, or answers where there is none.
  void TryNextMember(AcquireSet& set);
  void TryMember(AcquireSet& set, size_t member);
  void StartOver(AcquireSet& set, size_t first);
  void OnMemberRefused(AcquireSet& set, size_t member, const Answer& answer);
  bool AllStillHeld(const AcquireSet& set) const;
  void Complete(AcquireSet& set);
  void CompleteMember(const AcquireSet& set, SetMember& member, BootTime complete);
  void GiveBackMembers(AcquireSet& set);
  void Forget(AcquireSet& set);

  Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  Timers& timers_;
  CommandLog& log_;
  const Sessions& sessions_;
  const Keys& keys_;
  Announcer& announcer_;
  Holds& holds_;
  Watchdog& watchdog_;
  Queue& queue_;
  Retries& retries_;
  Takes& takes_;
  Releases& releases_;
  All sets_;
  CallerIndex callers_;
  LargeMap<uint64_t, LocalId> by_request_;  // of the acquires under way
};

}  // namespace holdfast::engine
