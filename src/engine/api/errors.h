// SPDX-License-Identifier: Apache-2.0
//
// The errors that clients get for a hold that has ended and for a failure of the store.
#pragma once

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "src/base/key_news.h"
#include "src/base/names.h"
#include "src/base/store_types.h"

namespace holdfast::engine {

// CANCELLED: the caller has cancelled the command.
absl::Status Cancelled();
// For a retry or a reentry whose hold may have been released before a data loss.
absl::Status HoldInDoubt();
// NOT_OWNER: the key is held by another owner, or under another hold id.
absl::Status NotOwner();
// LEASE_EXPIRED: the hold was released, was lost or has expired.
absl::Status HoldIsOver();
// One of those two.
absl::Status StatusOf(const HoldGone& gone);
// LEASE_EXPIRED, with the reason of the loss in its message.
absl::Status LostStatus(LossReason reason);

// If the store is unreachable, refuses or is out of memory, the message ends with `outcome`, which
// says what became of the command.
absl::Status StatusOf(const StoreFailure& failure, absl::string_view outcome);
// For an acquire: the outcome is that any grant will be undone.
absl::Status StatusOf(const StoreFailure& failure);

// Whether the hold was ended on purpose, so that a resume must not revive it.
inline bool IsRevocation(LossReason reason) {
  return reason == LossReason::kForced || reason == LossReason::kFeedMissed ||
         reason == LossReason::kSessionClosed;
}

}  // namespace holdfast::engine
