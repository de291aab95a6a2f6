// SPDX-License-Identifier: Apache-2.0
//
// What a client does to keep a hold, or to say that it has stopped working under it: renew by hand,
// feed, lost_ack. Owns nothing.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/requests/retries.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Renewals {
 public:
  Renewals(Turn* turn, Outbox* outbox, CommandLog* log, const Sessions* sessions, Holds* holds,
           Watchdog* watchdog, Retries* retries)
      : turn_(*turn),
        outbox_(*outbox),
        log_(*log),
        sessions_(*sessions),
        holds_(*holds),
        watchdog_(*watchdog),
        retries_(*retries) {}

  void Handle(const Renew& command);
  void Handle(const Feed& command);
  void Handle(const LostAck& command);
  void OnAnswer(ForRenewalByHand renewal, BootTime sent, const StoreReply& reply);

 private:
  // Whether the hold can be renewed; null: a bare lease.
  absl::Status CheckRenewal(const Renew& command, const Hold* hold);
  // A retry of a renewal extends nothing: it is told how the bare lease stands.
  void AskWhatIsLeft(const Renew& command);
  // Where the store has forgotten the hold, it is put back, and the callers wait for that.
  bool TryReclaim(ForRenewalByHand& renewal);
  void OnRenewed(ForRenewalByHand renewal, BootTime sent, const Renewed& renewed);
  // Of the session whose stream the command came on; null: it has none of that name.
  const Hold* OwnHold(const CommandHead& head, const SharedText& hold_id) const;

  Turn& turn_;
  Outbox& outbox_;
  CommandLog& log_;
  const Sessions& sessions_;
  Holds& holds_;
  Watchdog& watchdog_;
  Retries& retries_;
};

}  // namespace holdfast::engine
