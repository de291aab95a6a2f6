// SPDX-License-Identifier: Apache-2.0
//
// Renews what living sessions hold, every third of its lease, and says that a hold is lost where
// that failed for too long, its max hold is reached, or its worker did not feed it. Owns each
// hold's renewal and timer. Nothing that is lost is renewed, nor anything of an ended session.
//
// While a hold lives its timer is armed for no later than the end of its validity.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Watchdog {
 public:
  Watchdog(Turn* turn, Outbox* outbox, Timers* timers, Holds* holds)
      : turn_(*turn), outbox_(*outbox), timers_(*timers), holds_(*holds) {}

  // From a grant on, by an attempt that was sent then. `note`: the store's, with the grant.
  void Watch(const Hold& hold, BootTime sent, const RenewalNote& note);
  // One of its ends has moved, or who serves it.
  void Arm(const Hold& hold);
  void OnTimer(LocalId hold);
  void OnRenewed(ForRenewal renewal, const StoreReply& reply);
  // What the store said of it may be out of date: it is asked at once.
  void RenewNow(const Hold& hold);
  // The store is back: a renewal that waited for it goes on.
  void ResumeRenewal(const Hold& hold);

  // A renewal that was sent then has moved its end; false: it is lost (FORCED) by what it says.
  bool Extend(const Hold& hold, BootTime sent, const Renewed& renewed);
  // Takes back what a renewal has won for a hold that was lost meanwhile; the callers are told of
  // the loss after that.
  void CutLease(const Hold& hold, Callers callers);

  // Records in the store that a hold of a resumable session is lost, and retries until that is
  // done, so that a resume at another daemon does not revive it.
  void Revoke(const Hold& hold);
  // How many the store has not answered.
  size_t under_way() const { return under_way_; }

 private:
  void PrefetchFrom(LocalId first) const;
  BootTime DueAfter(const Hold& hold, BootTime last) const;
  void Look(const Hold& hold);
  void SendRenewal(const Hold& hold);
  void Postpone(const Hold& hold);
  void SendWaiting();
  void NoteRenewed(ForRenewal renewal, const StoreReply& reply);
  template <typename Op>
  void Send(const Hold& hold, Op&& op, bool reclaims);
  // The store does not have it.
  void OnGone(const Hold& hold, const HoldGone& gone, bool reclaimed);

  Turn& turn_;
  Outbox& outbox_;
  Timers& timers_;
  Holds& holds_;
  size_t under_way_ = 0;
  // Those that wait, by the ends of their leases; sessions take turns. Some need it no more.
  Timers waiting_;
};

}  // namespace holdfast::engine
