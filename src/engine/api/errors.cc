// SPDX-License-Identifier: Apache-2.0
#include "src/engine/api/errors.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

absl::string_view WordsFor(LossReason reason) {
  switch (reason) {
    case LossReason::kLeaseExpired:
      return "LEASE_EXPIRED: it was not renewed in time";
    case LossReason::kMaxHold:
      return "MAX_HOLD: it reached its max hold";
    case LossReason::kForced:
      return "FORCED: an operator force-released it";
    case LossReason::kStoreLostIt:
      return "STORE_LOST_IT: the store no longer has it";
    case LossReason::kTakenOver:
      return "TAKEN_OVER: its session was resumed on another stream";
    case LossReason::kFeedMissed:
      return "FEED_MISSED: it missed a progress heartbeat";
    case LossReason::kSessionClosed:
      return "SESSION_CLOSED: its session was closed";
    case LossReason::kDrained:
      return "DRAINED: the daemon is shutting down";
    case LossReason::kOtherStore:
      return "OTHER_STORE: its session was resumed at a daemon on another store";
  }
  return "unknown reason";
}

constexpr absl::string_view kUndone = "any grant will be undone";

}  // namespace

absl::Status LostStatus(LossReason reason) {
  return Fail(Reason::kLeaseExpired, "hold_id",
              absl::StrCat("the hold was lost (", WordsFor(reason), ")"));
}

absl::Status StatusOf(const StoreFailure& failure) { return StatusOf(failure, kUndone); }

absl::Status StatusOf(const StoreFailure& failure, absl::string_view outcome) {
  const std::string then = outcome.empty() ? "" : absl::StrCat("; ", outcome);
  switch (failure.kind) {
    case StoreFailureKind::kUnreachable: {
      const std::string why = failure.message.empty() ? "" : absl::StrCat(": ", failure.message);
      return Fail(Reason::kStoreUnreachable, "",
                  absl::StrCat("the store is unreachable", why, then));
    }
    case StoreFailureKind::kRefused:
      return Fail(Reason::kStoreRefused, "",
                  absl::StrCat("the store refused the request (", failure.message, ")", then));
    case StoreFailureKind::kOutOfMemory:
      return Fail(
          Reason::kStoreOutOfMemory, "",
          absl::StrCat("the store is out of memory or disk space; free some and retry", then));
    case StoreFailureKind::kWrongType:
      return Fail(Reason::kWrongType, "key",
                  "the store has data under this key that is not a Holdfast lock; it was not "
                  "modified");
    case StoreFailureKind::kLimit:
      return Fail(Reason::kLimitReached, "key", failure.message);
    case StoreFailureKind::kUnsupportedMode:
      return Fail(Reason::kUnsupported, "mode", failure.message);
    case StoreFailureKind::kOther:
      break;
  }
  return Fail(Reason::kStoreError, "",
              absl::StrCat("the store returned an error: ", failure.message));
}

absl::Status HoldInDoubt() {
  return FailRetryable(Reason::kGracePeriod,
                       "the store has restarted or lost data, and cannot confirm yet that this "
                       "owner still holds the key; retry",
                       absl::Seconds(1));
}

absl::Status Cancelled() {
  return Fail(Reason::kCancelled, "", "the caller cancelled the command");
}

absl::Status NotOwner() {
  return Fail(Reason::kNotOwner, "owner", "the key is not held by this owner under this hold_id");
}

absl::Status HoldIsOver() {
  return Fail(Reason::kLeaseExpired, "hold_id",
              "the hold has ended: it was already released, was lost or expired");
}

absl::Status StatusOf(const HoldGone& gone) {
  return gone.held_by_other ? NotOwner() : HoldIsOver();
}

}  // namespace holdfast::engine
