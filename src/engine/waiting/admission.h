// SPDX-License-Identifier: Apache-2.0
//
// Admission control: enforces the limits on waiters and holds of a session, a connection, a tenant
// (an identity of the access policy) and the whole daemon. A request that is over a limit is
// refused before the store is asked. An acquire that is in flight at the store, here called a try,
// counts as the hold that it may become.
#pragma once

#include "absl/status/status.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/usage_tracker.h"
#include "src/engine/support/connection_shares.h"

namespace holdfast::engine {

class Admission {
 public:
  Admission(Context* ctx, Holds* holds, UsageTracker* usage)
      : ctx_(*ctx), holds_(*holds), usage_(*usage) {}

  // Charges a new request for `keys` keys to the caller's rate quota, unless that is exceeded.
  absl::Status ChargeRate(const CommandHead& head, size_t keys);

  // Whether there is room for this waiter. `waiting` counts the daemon's current waiters, and
  // `reenters` says that the owner holds the key.
  absl::Status RoomToWait(const Waiter& waiter, const Key& key, const ConnectionShares& waiting,
                          bool reenters) const;
  // Whether there is room for the hold that the waiter would get.
  absl::Status RoomToAcquire(const Waiter& waiter) const { return RoomToAcquire(waiter, true); }
  // Whether there would be, if all attempts of its tenant found their keys busy.
  bool HasRoomButForTries(const Waiter& waiter) const { return RoomToAcquire(waiter, false).ok(); }
  // Whether the waiter's attempt may be sent beside others of its key. Each counts as a hold
  // although most find the key busy, so together they may use only half of the room that is left.
  bool HasSpareRoom(const Waiter& waiter) const;
  // Whether the waiter is over a quota, and must wait until the store has confirmed the count.
  bool AwaitsQuotaCheck(Waiter& waiter);

  // The waiter's attempt counts as a hold from BeginTry to EndTry.
  void BeginTry(Waiter& waiter);
  void EndTry(Waiter& waiter);
  // The takeover of a hold by a resume counts as a try, but is exempt from quotas and overload,
  // because its hold exists already. After an error it has not begun. The session may be gone by
  // the time of EndTakeOver.
  absl::Status BeginTakeOver(Session& session);
  void EndTakeOver(LocalId session);
  // A waiter that found its key busy counts against its tenant's quota until EndWait.
  absl::Status BeginWait(Waiter& waiter);
  void EndWait(Waiter& waiter);

  size_t tries() const { return tries_; }

 private:
  absl::Status RoomToAcquire(const Waiter& waiter, bool count_tenants_tries) const;
  // Checks the limits of the session and the daemon for one more hold.
  absl::Status RoomToHold(const Session& session, bool count_tries) const;
  // Checks the tenant's quota and the limit on sessionless locks.
  absl::Status QuotaToHold(const Waiter& waiter, bool count_tries) const;
  bool Reenters(const Waiter& waiter) const;
  // Whether the owner holds the key without a session or through another one, as with a nested
  // `holdfast run`. It is linear in the key's holds, so it is asked only before a refusal.
  bool ReentersAnotherSession(const Waiter& waiter) const;

  Context& ctx_;
  Holds& holds_;
  UsageTracker& usage_;
  size_t tries_ = 0;  // of all sessions
  size_t sessionless_tries_ = 0;
};

}  // namespace holdfast::engine
