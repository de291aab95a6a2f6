// SPDX-License-Identifier: Apache-2.0
//
// What is given back: a count by its owner, a whole hold for nobody, and grants that nobody heard
// of. Owns nothing: the steps to the store are in steps.h.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/steps.h"
#include "src/engine/holding/holds.h"
#include "src/engine/requests/retries.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/places.h"
#include "src/engine/waiting/queue.h"
#include "src/engine/waiting/wakeups.h"

namespace holdfast::engine {

class Releases {
 public:
  Releases(Turn* turn, Agenda* agenda, Outbox* outbox, CommandLog* log, const Sessions* sessions,
           Keys* keys, Steps* steps, Holds* holds, Places* places, Queue* queue, Wakeups* wakeups,
           Retries* retries)
      : turn_(*turn),
        agenda_(*agenda),
        outbox_(*outbox),
        log_(*log),
        sessions_(*sessions),
        keys_(*keys),
        steps_(*steps),
        holds_(*holds),
        places_(*places),
        queue_(*queue),
        wakeups_(*wakeups),
        retries_(*retries) {}

  void Handle(Release&& command);
  void Handle(const engine::Undo& command);
  // After the confirmation: completes the releases that had to wait for it.
  void Handle(const ConfirmResume& command);
  // As if it had never been granted.
  void Undo(const Grant& grant);

  // ---- Answers of the store
  void OnReleased(const Key& key, const Step& step, const StoreReply& reply);
  // Of a whole hold, or an undo.
  void OnGivenBack(const Key& key, const Step& step, const StoreReply& reply);

 private:
  // It was done: a retry gets the same answer.
  void Finish(const ReleaseStep& release, ReleaseAnswer answer);
  // It had no effect.
  void Refuse(const ReleaseStep& release, const absl::Status& why);
  // It was carried out, or its hold was over before: what the store had said is lost.
  void FinishUnknown(const ReleaseStep& release);
  void OnGone(const Step& step, const HoldGone& gone, const Hold* hold);
  // Releases and drops the hold if only re-entries are left whose grants the client never got.
  void ReleaseSurplus(const Hold& hold);
  // One count of a hold that the store has forgotten.
  void GiveForgotten(const Hold& hold);
  // Whether the hold had forgotten the op that was to be undone, so that one count of it is given
  // back by itself.
  bool WasForgotten(const Key& key, const Step& undo, const Released& released, const Hold* hold);
  // The hold that an attempt had joined whose answer was never heard; null: none that is known.
  const Hold* JoinedBy(const Key& key, const Step& undo) const;
  void NoteNextTurn(const Key& key, const Released& released);

  Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  CommandLog& log_;
  const Sessions& sessions_;
  Keys& keys_;
  Steps& steps_;
  Holds& holds_;
  Places& places_;
  Queue& queue_;
  Wakeups& wakeups_;
  Retries& retries_;
};

}  // namespace holdfast::engine
