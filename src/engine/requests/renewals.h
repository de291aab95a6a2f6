// SPDX-License-Identifier: Apache-2.0
//
// Handles the commands that a client sends about a hold while it works: an explicit renewal, a
// progress heartbeat, and the acknowledgement of a loss. Automatic renewal is in
// holding/watchdog.h.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/requests/retries.h"

namespace holdfast::engine {

class Renewals {
 public:
  Renewals(Context* ctx, Holds* holds, Watchdog* watchdog, Retries* retries)
      : ctx_(*ctx), holds_(*holds), watchdog_(*watchdog), retries_(*retries) {}

  void Handle(const Renew& command);
  void Handle(const Feed& command);
  void Handle(const LostAck& command);

  void OnReply(ForClientRenewal renewal, BootTime sent, const StoreReply& reply);

 private:
  // Whether the hold can be renewed. `hold` is null for a sessionless lock.
  absl::Status CheckRenewal(const Renew& command, Hold* hold);
  // A retried renewal of a sessionless lock extends nothing. It gets the lease that remains.
  void ReadRemainingLease(const Renew& command);
  // If the store may have lost the hold, reclaims it, and the callers wait for that.
  bool TryReclaim(ForClientRenewal& renewal);
  void OnRenewed(ForClientRenewal renewal, BootTime sent, const Renewed& renewed);
  // Null unless the hold belongs to the session on whose stream the command came.
  Hold* OwnHold(const CommandHead& head, const SharedText& hold_id) const;

  Context& ctx_;
  Holds& holds_;
  Watchdog& watchdog_;
  Retries& retries_;
};

}  // namespace holdfast::engine
