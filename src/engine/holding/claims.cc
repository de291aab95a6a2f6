// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/claims.h"

#include "src/base/status.h"

namespace holdfast::engine {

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

absl::Status CheckClaim(const Hold* hold, const KeyName& name, absl::string_view owner) {
  const bool other = hold != nullptr && (hold->owner != owner || hold->key->name != name);
  return other ? NotOwner() : absl::OkStatus();
}

}  // namespace holdfast::engine
