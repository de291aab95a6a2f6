// SPDX-License-Identifier: Apache-2.0
//
// The table of the holds of this daemon's sessions. It records grants, applies every change to a
// hold, ends holds and notifies their clients of a loss. watchdog.h renews them.
//
// Between two calls, each hold has a key, a session and a count above 0.
#pragma once

#include <memory>
#include <optional>

#include "absl/strings/string_view.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/loss_reports.h"
#include "src/engine/support/connection_shares.h"

namespace holdfast::engine {

// The request that a grant belongs to: an acquire, or the takeover of a hold by a session that
// resumes at this daemon.
struct HoldRequest {
  Session& session;
  Key& key;
  const SharedText& owner;
  const HoldTerms& terms;
  absl::Duration lease;
  absl::Duration feed;  // the interval of the progress heartbeat; zero: none
  SharedText op_id = {};
  bool of_set = false;  // it is one key of an AcquireAll
  bool taken_over = false;
};

class Holds {
  struct NameOf {
    static const SharedText& Of(const SharedText& hold_id) { return hold_id; }
    static const SharedText& Of(const Hold* hold) { return hold->hold_id; }
  };

 public:
  using All = IdMap<std::unique_ptr<Hold>, /*kKnowIds=*/true>;

  Holds(Context* ctx, LossReports* reports) : ctx_(*ctx), reports_(*reports) {}

  // ---- Lookups. A pointer is null if there is no such hold.

  Hold* Find(LocalId id) const;
  Hold& Get(LocalId id) const { return NotNull(Find(id)); }
  Hold* Named(const SharedText& hold_id) const;
  static Hold* Of(LocalId session, const Key& key, absl::string_view owner);
  const All& all() const { return holds_; }
  // How many holds each connection has, so that the daemon's limit is shared fairly.
  const ConnectionShares& shares() const { return shares_; }

  // ---- Changes

  // Records a grant as a new hold, or as one more count of the session's hold. `sent` is when the
  // successful request went to the store.
  Hold& Record(const HoldRequest& request, const Granted& granted, BootTime sent);
  // Copies the note and the age of a hold that was taken over from the store's report.
  void CopyStoredDetails(Hold& hold, const HolderState& stored);
  // The store keeps the hold at least until `lease_end`.
  void Extend(Hold& hold, BootTime lease_end);
  // Records a progress heartbeat. With `promised` it sets their interval too, but does nothing at
  // all if the hold has one already.
  void Feed(Hold& hold, absl::Duration promised = absl::ZeroDuration());
  // The hold's AcquireAll is complete. The hold ends by `max_hold_end`.
  void Complete(Hold& hold, BootTime max_hold_end);
  // Keeps a command's response in the command log for as long as the hold lives. False: the hold
  // has pinned too many.
  bool Pin(Hold& hold, const SharedText& log_key);
  // The release of one count is pending from BeginRelease to EndRelease. `left` is the count that
  // the store reported. If that is 0, the caller must drop the hold next.
  void BeginRelease(Hold& hold);
  void EndRelease(Hold& hold, std::optional<uint32_t> left = std::nullopt);
  void SetCount(Hold& hold, uint32_t count);
  // Notifies each holder of the key, once, that the key has a waiter.
  void NotifyContended(Key& key);

  // ---- Ends. Each may delete the record.

  // Notifies the client of a loss. `gone` means that the store no longer has the hold. Otherwise it
  // stays, without renewals, until the client acknowledges the loss or the lease ends. A hold of an
  // incomplete AcquireAll ends at once, without a notification.
  void Lose(Hold& hold, LossReason reason, bool gone);
  // The store did not find the hold. If its session outlives its stream and its owner still holds
  // the key, the loss counts as a takeover by another daemon.
  void LoseMissing(Hold& hold, const HoldGone& gone);
  // The store has granted the key to `owner`. Loses the holds that cannot exist beside that grant,
  // except for those whose release is pending.
  void LoseReplaced(Key& key, absl::string_view owner, Mode granted);
  // The client has stopped working under the hold, so it is released in the store.
  void Acknowledge(Hold& hold);
  // Releases the hold without a request by its client. After an unconfirmed resume that has no
  // effect in the store (CleanupEpoch).
  void CleanUp(Hold& hold);
  // CleanUp() at the end of the hold's session. That counts as a loss unless the hold was being
  // released.
  void CleanUpUnreleased(Hold& hold, bool closed_by_client);
  // The same when the session has expired.
  void CleanUpExpired(Hold& hold);
  // Stops serving the hold and lets its lease run out. Its client may still rely on it.
  void Abandon(Hold& hold);
  // Deletes the record. The store no longer has the hold, or its release is queued.
  void Drop(Hold& hold);

  // Whether the hold's session is ending, so that the hold is about to be cleaned up. If the
  // session is closing instead, this loses the hold at once and returns false.
  bool IsOver(Hold& hold);

 private:
  Hold& Add(const HoldRequest& request, const Granted& granted, BootTime sent);
  void NotifyLoss(Hold& hold, LossReason reason);

  Context& ctx_;
  LossReports& reports_;
  LocalId last_id_ = 0;  // consecutive, so that holds of one age are neighbours in holds_
  All holds_;
  LargeIndex<Hold*, NameOf> by_name_;
  ConnectionShares shares_;
};

// Whether a hold of this daemon excludes all other owners.
bool HeldAlone(const Key& key);

// Any daemon may release the hold of a resumable session, so its waiters need a subscription and an
// entry in the store's wait queue. For this long after a grant they do without both, which keeps
// the local handoffs of a hot key on the store's fast path. The waiters behind a hold of the HTTP
// API get no such time.
inline constexpr absl::Duration kLocalReleaseWindow = absl::Milliseconds(20);
// Until when the key's waiters may count on a release at this daemon. In the past unless HeldAlone.
BootTime ExpectsLocalReleaseUntil(const Key& key);

// Until when the hold's client may rely on it.
BootTime ValidUntil(const Hold& hold);

// NOT_OWNER unless `hold` has the key and the owner that a command names. Null, a sessionless lock,
// is OK, because only the store can check that.
absl::Status CheckClaim(const Hold* hold, const KeyName& name, absl::string_view owner);

}  // namespace holdfast::engine
