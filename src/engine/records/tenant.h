// SPDX-License-Identifier: Apache-2.0
//
// The record of a tenant: what one identity of the access policy uses at this daemon, for its
// quotas.
#pragma once

#include <cstddef>

#include "absl/container/btree_set.h"
#include "absl/status/status.h"
#include "src/base/clock.h"
#include "src/engine/api/access.h"

namespace holdfast::engine {

struct Tenant {
  // ---- Written by tenants.cc
  SharedText principal;
  Quotas quotas;
  // ---- Written by sessions.cc
  size_t sessions = 0;
  // The ids of those that serve holds of the HTTP API.
  absl::btree_set<uint64_t> stationary_sessions;
  // ---- Written by holds.cc
  size_t session_holds = 0;
  // ---- Written by usage_tracker.cc
  size_t sessionless_holds = 0;
  // ---- Written by admission.cc
  size_t tries = 0;  // attempts at the store, each of which may become a hold
  size_t waiters = 0;
  BootTime rate_paid_until;   // when the token bucket of the rate quota is full again
  size_t rate_in_bucket = 0;  // the rate that it was filled at; a new rate starts with a full one

  size_t holds() const { return session_holds + sessionless_holds; }
  // RESOURCE_EXHAUSTED. Only the rate quota knows when there will be room; the others say 1 s.
  absl::Status Exceeded(const QuotaKind& quota,
                        absl::Duration retry_after = absl::Seconds(1)) const;
};

}  // namespace holdfast::engine
