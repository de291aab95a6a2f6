// SPDX-License-Identifier: Apache-2.0
//
// The record of what one identity of the policy uses at this daemon. Tenants (tenants.h) owns it.
#pragma once

#include <cstddef>

#include "absl/container/btree_set.h"
#include "absl/status/status.h"
#include "src/base/clock.h"
#include "src/engine/api/access.h"
#include "src/engine/support/owned.h"

namespace holdfast::engine {

class Bounds;
class Holds;
class Sessionless;
class Sessions;

struct Tenant {
  SharedText principal;
  Quotas quotas;

  Owned<size_t, Sessions> sessions;
  Owned<absl::btree_set<uint64_t>, Sessions> stationary_sessions;  // the ids of those among them
  Owned<size_t, Holds> session_holds;
  Owned<size_t, Sessionless> sessionless_holds;
  Owned<size_t, Bounds> tries;  // at the store; each may become a hold
  Owned<size_t, Bounds> waiters;
  Owned<BootTime, Bounds> paid_until;  // when the acquires so far have been paid for
  Owned<size_t, Bounds> paid_at_rate;  // another rate starts with a full bucket

  size_t holds() const { return *session_holds + *sessionless_holds; }
  // RESOURCE_EXHAUSTED. Only the rate quota knows when there will be room; the others say 1 s.
  absl::Status Exceeded(const QuotaKind& quota,
                        absl::Duration retry_after = absl::Seconds(1)) const;
};

}  // namespace holdfast::engine
