// SPDX-License-Identifier: Apache-2.0
//
// Renews each hold of a live session after at most a third of its lease. It reports the hold as
// lost if renewals fail for too long, if the max hold is reached, or if a progress heartbeat is
// missed.
//
// A lost hold is never renewed, nor is a hold of an ending session. While a hold lives, its timer
// is armed for no later than the end of its validity.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"

namespace holdfast::engine {

class Watchdog {
 public:
  Watchdog(Context* ctx, Holds* holds) : ctx_(*ctx), holds_(*holds) {}

  // Starts or restarts the schedule after a grant. `sent` is when the request went to the store,
  // and `note` comes from its response.
  void Watch(Hold& hold, BootTime sent, const RenewalNote& note);
  // Arms the hold's timer after one of its deadlines has changed.
  void Arm(Hold& hold);
  // Makes a renewal due now, because what this daemon knows about the hold may be stale. The hold's
  // timer sends it, after the response to any renewal in flight.
  void RenewNow(Hold& hold);
  // The store is back: makes a renewal that waited for it due now.
  void ResumeRenewal(Hold& hold);

  // Reviews the next hold whose renewal was postponed. False: there is none, or no room for it.
  bool SendNextWaiting();

  void OnTimer(LocalId hold);
  void OnRenewed(ForRenewal renewal, const StoreReply& reply);

  // Applies a successful renewal. False: the response shows a force-release, and the hold is lost.
  bool Extend(Hold& hold, BootTime sent, const Renewed& renewed);
  // Removes the extension that a renewal gave to a hold which was lost meanwhile. The callers get
  // the loss after that. If the session outlives its stream, the extension stays and they get the
  // loss at once, because another daemon may have taken the hold over and promised that lease.
  void CutLease(const Hold& hold, Callers callers);
  // Records in the store that a hold of a resumable session is lost, and retries until that is
  // done, so that a resume at another daemon does not revive it. A missed progress heartbeat is not
  // recorded if the store has lost data since the stream broke: the client may be sending them to
  // another daemon.
  void Revoke(Hold& hold);

  size_t in_flight() const { return in_flight_; }

 private:
  void PrefetchFrom(LocalId first) const;
  BootTime DueAfter(const Hold& hold, BootTime last) const;
  // Does whatever is due for the hold, and arms its timer again.
  void Review(Hold& hold);
  bool HasRoom() const;
  void SendRenewal(Hold& hold);
  void Postpone(Hold& hold);
  void SendWaiting();
  void NoteRenewed(ForRenewal renewal, const StoreReply& reply);
  template <typename Op>
  void Send(Hold& hold, Op&& op, bool reclaims);
  // The store does not have the hold.
  void OnGone(Hold& hold, const HoldGone& gone, bool reclaimed);

  Context& ctx_;
  Holds& holds_;
  size_t in_flight_ = 0;
  // The postponed renewals: round-robin among sessions, and the earliest lease end first. An entry
  // is stale unless its hold has Renewal::waits.
  Timers waiting_;
};

}  // namespace holdfast::engine
