// SPDX-License-Identifier: Apache-2.0
//
// How much may wait and be held, by one session, one connection, one tenant and all together. Who
// is over a bound is refused before the store is asked; a try that is at the store counts as the
// hold that it may become.
#pragma once

#include "absl/status/status.h"
#include "src/engine/core/tenants.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/quota_checks.h"
#include "src/engine/holding/sessionless.h"
#include "src/engine/records/key.h"
#include "src/engine/records/waiter.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/shares.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Bounds {
 public:
  Bounds(const Turn* turn, const Sessions* sessions, const Holds* holds, Tenants* tenants,
         const Sessionless* sessionless, QuotaChecks* checks)
      : turn_(*turn),
        sessions_(*sessions),
        holds_(*holds),
        tenants_(*tenants),
        sessionless_(*sessionless),
        checks_(*checks) {}

  const Tenant* TenantOf(const CommandHead& head) { return tenants_.Of(head.principal); }
  // Counts a new request for so many keys against the caller's rate, unless that is exceeded.
  absl::Status ChargeRate(const CommandHead& head, size_t keys);

  // Whether one more may wait for the key, beside `waiting` at this daemon. `reenters`: its owner
  // holds the key.
  absl::Status RoomToWait(const Waiter& waiter, const Key& key, const Shares& waiting,
                          bool reenters) const;
  // Whether the waiter may take its key now.
  absl::Status RoomToTake(const Waiter& waiter) const { return RoomToTake(waiter, true); }
  // Whether it could, if its tenant's tries at the store all found their keys busy.
  bool HasRoomButForTries(const Waiter& waiter) const { return RoomToTake(waiter, false).ok(); }

  // Whether it is over a quota, and its try waits until the store has confirmed the count.
  bool AwaitsQuotaCheck(const Waiter& waiter);
  // Its try goes to the store, and is over.
  void BeginTry(const Waiter& waiter);
  void EndTry(const Waiter& waiter);
  // A takeover counts as a try, but is exempt from quotas and overload: its hold exists already.
  // After an error it has not begun. The session may be gone by the end.
  absl::Status BeginTakeOver(const Session& session);
  void EndTakeOver(LocalId session);
  // It has found its key busy: it counts against its tenant's waiters, unless there are too many.
  absl::Status BeginWait(const Waiter& waiter);
  void EndWait(const Waiter& waiter);
  size_t tries() const { return tries_; }

 private:
  absl::Status RoomToTake(const Waiter& waiter, bool count_tenants_tries) const;
  // For one more hold.
  absl::Status RoomToHold(const Session& session, bool count_tries) const;
  // The same, under the tenant's quota and the bound on sessionless locks.
  absl::Status QuotaToHold(const Waiter& waiter, bool count_tries) const;
  bool Reenters(const Waiter& waiter) const;
  // As a nested `holdfast run` does. Linear in the key's holds, so asked only before a refusal.
  bool ReentersAnotherSession(const Waiter& waiter) const;

  const Turn& turn_;
  const Sessions& sessions_;
  const Holds& holds_;
  Tenants& tenants_;
  const Sessionless& sessionless_;
  QuotaChecks& checks_;
  size_t tries_ = 0;  // of all sessions
  size_t sessionless_tries_ = 0;
};

}  // namespace holdfast::engine
