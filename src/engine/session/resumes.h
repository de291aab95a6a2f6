// SPDX-License-Identifier: Apache-2.0
//
// Resumes a session on a new stream, at the same daemon or at another one.
//
// The client names its holds. Each is taken over and renewed in the store under the attempt's
// tentative epoch, which fences out the previous daemon, and `opened` reports the results. When the
// client confirms, the holds move to a greater epoch, which fences out its abandoned attempts
// (src/base/epoch.h). A hold that the store has lost is reclaimed from the client's grant.
//
// A session that returns to the same daemon keeps its queue entries and recorded responses. What
// the client neither names nor sends again is released (Resumed).
#pragma once

#include <vector>

#include "src/base/large_map.h"
#include "src/engine/api/commands.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/loss_reports.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/multikey/sets.h"
#include "src/engine/requests/grants.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/chores.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/bounds.h"
#include "src/engine/waiting/queue.h"

namespace holdfast::engine {

class Resumes {
 public:
  Resumes(Turn* turn, Outbox* outbox, Sessions* sessions, Keys* keys, Chores* chores,
          LossReports* reports, Holds* holds, Watchdog* watchdog, Bounds* bounds, Queue* queue,
          Grants* grants, Sets* sets)
      : turn_(*turn),
        outbox_(*outbox),
        sessions_(*sessions),
        keys_(*keys),
        chores_(*chores),
        reports_(*reports),
        holds_(*holds),
        watchdog_(*watchdog),
        bounds_(*bounds),
        queue_(*queue),
        grants_(*grants),
        sets_(*sets) {}

  // Of a valid command with `resume`, for which there is room.
  void Handle(OpenSession command);
  void Handle(const Resumed& command);
  void Handle(const ConfirmResume& command);

  // A hold of this daemon's was renewed.
  void OnRenewed(const ForResume& asked, BootTime sent, const StoreReply& reply);
  void OnTakenOver(const ForTakeOver& asked, BootTime sent, const StoreReply& reply);
  // The note and age of a hold that was taken over.
  void OnDetails(const ForDetails& asked, const StoreReply& reply);
  // The session of each takeover that is at the store.
  std::vector<LocalId> TakeoversInFlight() const;

  // A step of kResumed. False: it is done.
  bool ForgetMore(Chore& chore);

 private:
  struct Question {
    LocalId session = 0;
    uint64_t channel = 0;  // the stream that waits for the answer
    KnownHold known;
    bool takes_over = false;  // this daemon has no record of the hold
    bool reclaims = false;    // the takeover has found nothing
  };

  void AskForAll(const Session& session, std::vector<KnownHold> known, BootTime received,
                 bool from_other_store);
  // Finds out whether the session still has the hold.
  void Ask(const Session& session, KnownHold known);
  // The store does not have the hold: reclaims it if possible, or notes its loss.
  void OnMissing(const Session& session, Question&& asked);
  // With `reclaims` it restores the hold from the client's grant, which a store does only in a
  // grace
  // period.
  void SendTakeOver(const Session& session, Question&& question);
  absl::Status CheckTakeOver(const Session& session, const KnownHold& known) const;
  void RecordTakeOver(const Session& session, const KnownHold& known, const Granted& granted,
                      BootTime sent);
  // Of a session in the state Resuming.
  static ResumeProgress& ProgressOf(const Session& session);
  // A renewal shows a forced release only by an earlier max hold, so not during the last lease.
  void AskIfRevoked(const Hold& hold, Question&& question);
  // Null: its stream has broken meanwhile, or it was taken up once more.
  const Session* TakeAnswered(uint64_t question, Question* asked);
  // Each is the answer to one question.
  void NoteKept(const Session& session, const Hold& hold);
  void NoteLost(const Session& session, const KnownHold& known, LossReason reason);
  void NoteFailure(const Session& session, const absl::Status& why);
  // Tells the client when there is an answer to everything.
  void TellWhenKnown(const Session& session);
  // NoteKept, then TellWhenKnown.
  void Keep(const Session& session, const Hold& hold);
  // It was at another daemon since: what this one knows of it is out of date.
  void Leave(const Session& session);

  Turn& turn_;
  Outbox& outbox_;
  Sessions& sessions_;
  Keys& keys_;
  Chores& chores_;
  LossReports& reports_;
  Holds& holds_;
  Watchdog& watchdog_;
  Bounds& bounds_;
  Queue& queue_;
  Grants& grants_;
  Sets& sets_;
  LargeMap<uint64_t, Question> questions_;
  uint64_t last_question_ = 0;
};

}  // namespace holdfast::engine
