// SPDX-License-Identifier: Apache-2.0
//
// What sessions of this engine hold. Owns the
// records of holds; ends them, and tells their clients. Renewing them in time is the watchdog's
// business (watchdog.h).
//
// Between two calls: each hold has a key and a session, and a count above 0.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/announcer.h"
#include "src/engine/core/command_log.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/steps.h"
#include "src/engine/holding/hold_terms.h"
#include "src/engine/holding/loss_reports.h"
#include "src/engine/records/hold.h"
#include "src/engine/records/key.h"
#include "src/engine/records/waiter.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/id_map.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Holds {
  struct NameOf {
    static const SharedText& Of(const SharedText& hold_id) { return hold_id; }
    static const SharedText& Of(const Hold* hold) { return hold->hold_id; }
  };

 public:
  using All = IdMap<std::unique_ptr<Hold>, /*kKnowIds=*/true>;

  Holds(Turn* turn, Agenda* agenda, Outbox* outbox, Timers* timers, CommandLog* log,
        const Sessions* sessions, Announcer* announcer, Steps* steps, LossReports* reports)
      : turn_(*turn),
        agenda_(*agenda),
        outbox_(*outbox),
        timers_(*timers),
        log_(*log),
        sessions_(*sessions),
        announcer_(*announcer),
        steps_(*steps),
        reports_(*reports) {}

  // ---- Finding one; null: there is none
  const Hold* Find(LocalId id) const;
  const Hold* Named(const SharedText& hold_id) const;
  const Hold* Of(LocalId session, const Key& key, absl::string_view owner) const;
  const All& all() const { return holds_; }

  // ---- What becomes of it
  // The request was granted by an attempt that was sent then: a new hold, or one count more
  // of the one that its session has.
  const Hold& Record(const HoldRequest& request, const Granted& granted, BootTime sent);
  // Takes the note and the age of a hold that a resume brought from the store's report.
  void Restore(const Hold& hold, const HolderState& stored);
  // The store has it until then at least.
  void Extend(const Hold& hold, BootTime lease_end);
  // Its worker is alive. Where nobody has promised that yet, `promised` is from now on how often.
  void Feed(const Hold& hold, absl::Duration promised = absl::ZeroDuration());
  // The set that it is part of is complete; it ends at `max_hold_end` at the latest.
  void Complete(const Hold& hold, BootTime max_hold_end);
  // The command is remembered as long as the hold lives; false: it has enough of them.
  bool Pin(const Hold& hold, const SharedText& log_key);
  // A count is on its way back to the store, and is not any more.
  void BeginRelease(const Hold& hold);
  // With `left` 0 the caller drops the hold next.
  void EndRelease(const Hold& hold, std::optional<uint32_t> left = std::nullopt);
  // As the store says, after something was given back.
  void SetCount(const Hold& hold, uint32_t count);

  // ---- Its end
  // Tells its client. `gone`: the store does not have it any more; else it is kept from renewal
  // until lost_ack or the end of its lease.
  void Lose(const Hold& hold, LossReason reason, bool gone);
  // Its client has stopped working under it: releases it in the store.
  void Acknowledge(const Hold& hold);
  // Releases it without a request by its client. After an unconfirmed resume that has no effect in
  // the store (CleanupEpoch).
  void GiveBack(const Hold& hold);
  // The same at the end of its session, which counts as a loss unless it was being released.
  void GiveBackUnreleased(const Hold& hold, bool closed_by_client);
  // The same when the session has expired.
  void GiveBackExpired(const Hold& hold);
  // Stops serving it and leaves it to its lease. Its client may still rely on it.
  void Abandon(const Hold& hold);
  // The store did not find it. In a resumable session another daemon may have taken it over.
  void LoseMissing(const Hold& hold, const HoldGone& gone);
  // The store does not have it any more.
  void Drop(const Hold& hold);
  // The store has granted the key in a way that leaves no room for holds of other owners: those
  // that are known here have been lost. One that is being released may just not be answered yet.
  void LoseReplaced(const Key& key, absl::string_view owner, Mode granted);
  // Whether its session has ended, so that it is about to be given back. In one that is being
  // closed it is lost first.
  bool IsOver(const Hold& hold);

  void TellContended(const Key& key);

 private:
  Hold& Add(const HoldRequest& request, const Granted& granted, BootTime sent);
  void NotifyLoss(const Hold& hold, LossReason reason);

  Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  Timers& timers_;
  CommandLog& log_;
  const Sessions& sessions_;
  Announcer& announcer_;
  Steps& steps_;
  LossReports& reports_;
  LocalId last_id_ = 0;  // without gaps, so that those of one time lie side by side in holds_
  All holds_;
  LargeIndex<Hold*, NameOf> by_name_;
};

// Whether a hold of this engine's excludes everybody else, wherever they ask.
bool HeldAlone(const Key& key);
// Any daemon may release the hold of a resumable session, so its waiters need a subscription and an
// entry in the shared queue. For this long after a grant they do without, which keeps the local
// handoffs of a hot key on the store's fast path. The waiters behind an HTTP hold get no such time.
inline constexpr absl::Duration kLocalReleaseWindow = absl::Milliseconds(20);

// Until when the key's waiters may count on a release at this daemon. In the past unless HeldAlone.
BootTime ExpectsLocalReleaseUntil(const Key& key);

// Until when its client may rely on it.
BootTime ValidUntil(const Hold& hold);

}  // namespace holdfast::engine
