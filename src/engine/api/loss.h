// SPDX-License-Identifier: Apache-2.0
//
// What a caller is told of a hold that ended without its owner releasing it.
#pragma once

#include "absl/status/status.h"
#include "src/base/key_news.h"

namespace holdfast::engine {

// LEASE_EXPIRED, with the reason of the loss in its words.
absl::Status LostStatus(LossReason reason);

// Whether the hold was ended by a decision, which a resume must not undo.
inline bool IsRevocation(LossReason reason) {
  return reason == LossReason::kForced || reason == LossReason::kFeedMissed ||
         reason == LossReason::kSessionClosed;
}

}  // namespace holdfast::engine
