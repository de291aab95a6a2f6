// SPDX-License-Identifier: Apache-2.0
//
// Resumes a session on a new stream, at the same daemon or at another one.
//
// The client names its holds. Each is taken over: it is renewed in the store under a greater epoch,
// the number by which the store refuses the requests of the previous daemon (src/base/epoch.h). A
// valid hold that this daemon has served all along is kept without waiting for the store. The event
// `opened` reports the results. The new epoch is tentative, because the client may have made
// several attempts to resume. When the client confirms this one, the holds move to a still greater
// epoch, which fences out the others. A hold that the store has lost is reclaimed from the client's
// grant.
//
// A session that returns to the same daemon keeps its queue entries and recorded responses. What
// the client neither names nor sends again is released when the command Resumed arrives.
#pragma once

#include <vector>

#include "src/base/large_map.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/loss_reports.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/multikey/acquire_sets.h"
#include "src/engine/requests/grants.h"
#include "src/engine/waiting/admission.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class Resumes {
 public:
  Resumes(Context* ctx, LossReports* reports, Holds* holds, Watchdog* watchdog,
          Admission* admission, WaitQueue* queue, Grants* grants, AcquireSets* sets)
      : ctx_(*ctx),
        reports_(*reports),
        holds_(*holds),
        watchdog_(*watchdog),
        admission_(*admission),
        queue_(*queue),
        grants_(*grants),
        sets_(*sets) {}

  // The command must be valid and have `resume`.
  void Handle(OpenSession command);
  void Handle(const Resumed& command);
  void Handle(const ConfirmResume& command);

  // The store's responses, by their purposes in core/outbox.h.
  void OnRenewed(const ForResume& asked, BootTime sent, const StoreReply& reply);
  void OnTakenOver(const ForTakeOver& asked, BootTime sent, const StoreReply& reply);
  void OnDetails(const ForDetails& asked, const StoreReply& reply);

  // One step of the deferred task kResumed, which cancels and releases what the client does not
  // know of. False: it is done.
  bool ContinueCleanup(DeferredTask& task);

  // The session of each takeover in flight.
  std::vector<LocalId> TakeoversInFlight() const;

 private:
  // The store request that finds out whether the session still has one hold.
  struct HoldCheck {
    LocalId session = 0;
    uint64_t channel = 0;  // the stream that waits for the result
    KnownHold known;
    bool takes_over = false;  // this daemon has no record of the hold
    bool reclaims = false;    // the takeover has found nothing
  };

  // The session must be in the state Resuming.
  static ResumeProgress& ProgressOf(Session& session);

  void CheckAll(Session& session, std::vector<KnownHold> known, BootTime received,
                bool from_other_store);
  void CheckHold(Session& session, KnownHold known);
  // The store does not have the hold: reclaims it if possible, or notes its loss.
  void OnMissing(Session& session, HoldCheck&& check);
  // With `reclaims`, it restores the hold from the client's grant. A store does that only in a
  // grace period.
  void SendTakeOver(Session& session, HoldCheck&& check);
  absl::Status CheckTakeOver(const Session& session, const KnownHold& known) const;
  void RecordTakeOver(Session& session, const KnownHold& known, const Granted& granted,
                      BootTime sent);
  // A renewal reveals a force-release by a shorter max hold. It cannot if the lease already reaches
  // the max hold, so this reads the hold.
  void CheckIfRevoked(const Hold& hold, HoldCheck&& check);
  // Removes the check and returns its session. Null: the stream that waited for it has gone.
  Session* TakeCompleted(uint64_t number, HoldCheck* check);

  // The three results of a check.
  void NoteKept(Session& session, const Hold& hold);
  void NoteLost(Session& session, const KnownHold& known, LossReason reason);
  void NoteFailure(Session& session, const absl::Status& why);
  // Sends `opened`, or the failure, if every check has its result.
  void RespondIfComplete(Session& session);
  // NoteKept, then RespondIfComplete.
  void Keep(Session& session, const Hold& hold);

  // Ends a record that is stale, because the session has been at another daemon since.
  void Leave(Session& session);

  Context& ctx_;
  LossReports& reports_;
  Holds& holds_;
  Watchdog& watchdog_;
  Admission& admission_;
  WaitQueue& queue_;
  Grants& grants_;
  AcquireSets& sets_;
  LargeMap<uint64_t, HoldCheck> checks_;
  uint64_t last_check_ = 0;
};

}  // namespace holdfast::engine
