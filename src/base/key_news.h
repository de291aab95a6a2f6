// SPDX-License-Identifier: Apache-2.0
//
// Watch events, as stores and daemons exchange them. The code calls them news.
#pragma once

#include <cstdint>
#include <string>

#include "absl/time/time.h"
#include "src/base/lock_modes.h"
#include "src/base/names.h"

namespace holdfast {

// Why a hold ended without a release by its owner. The numbers are those of LossReason in
// proto/holdfast/v1/types.proto. They are stored, so they must not change.
enum class LossReason : uint8_t {
  kLeaseExpired = 1,
  kMaxHold = 2,
  kForced = 3,
  kStoreLostIt = 4,
  kTakenOver = 5,
  kFeedMissed = 6,
  kSessionClosed = 7,
  kDrained = 8,
  kOtherStore = 9,  // only in the response to a resume: never stored or counted
};

// One watch event. A hold has one event when it begins and one when it ends. A re-entry has none,
// and neither has a release that leaves a count.
struct KeyNews {
  enum class Kind {
    kGranted = 1,
    kReleased = 2,
    kLost = 3,
    kUndone = 4,   // the grant was reverted
    kWaiting = 5,  // a request began to wait
  };
  Kind kind = Kind::kGranted;
  KeyName name;
  SharedText owner;
  SharedText hold_id;  // empty for kWaiting
  SharedText session;  // empty: a sessionless lock
  Mode mode = Mode::kExclusive;
  int64_t token = 0;  // 0 for kWaiting
  SharedText note;
  LossReason reason = LossReason::kLeaseExpired;  // kLost
  absl::Duration lease;                           // kGranted: the remaining lease
  uint32_t queue_length = 0;  // kWaiting: the waiters at the request's daemon, including this one
};

}  // namespace holdfast
