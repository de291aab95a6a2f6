// SPDX-License-Identifier: Apache-2.0
//
// Renews and releases a sessionless hold at whichever daemon can serve
// (docs/internals/library-contract.md, rule 15).
#pragma once

#include <atomic>
#include <stop_token>
#include <string>

#include "client/lib/unary_calls.h"

namespace holdfast::client {

// An id that nobody can guess. As a command id or an owner, it gives access to a hold.
std::string NewCommandId();

// Whether a daemon has reported that the hold has ended.
bool HoldIsGone(const absl::Status& status);

// A RenewRequest or ReleaseRequest for the hold.
template <typename Request, typename Hold>
Request RequestAbout(const Hold& grant) {
  Request request;
  request.set_namespace_(grant.namespace_());
  request.set_key(grant.key());
  request.set_owner(grant.owner());
  request.set_hold_id(grant.hold_id());
  return request;
}

struct Renewal {
  v1::RenewResponse response;
  BootTime valid_until;
};

// An attempt ends early enough to leave other daemons time before `valid_until`, which is in the
// past if the caller does not know it.
absl::StatusOr<Renewal> RenewHold(UnaryCalls& calls, const v1::RenewRequest& request,
                                  BootTime valid_until, const RetryPolicy& policy,
                                  const std::stop_token& stop = {});

// Adds a command id if the request has none. Sets `may_have_run` after a failed attempt that may
// have ended the hold: if the hold is then gone, that is no proof of a loss.
absl::StatusOr<v1::ReleaseResponse> ReleaseHold(UnaryCalls& calls, v1::ReleaseRequest request,
                                                const RetryPolicy& policy,
                                                const std::stop_token& stop = {},
                                                std::atomic<bool>* may_have_run = nullptr);

}  // namespace holdfast::client
