// SPDX-License-Identifier: Apache-2.0
#include "src/engine/api/loss.h"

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

}  // namespace

absl::Status LostStatus(LossReason reason) {
  return Fail(Reason::kLeaseExpired, "hold_id",
              absl::StrCat("the hold was lost (", WordsFor(reason), ")"));
}

}  // namespace holdfast::engine
