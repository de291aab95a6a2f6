// SPDX-License-Identifier: Apache-2.0
#include "server/hold/hold_request.h"

#include <utility>

#include "server/codec/convert.h"
#include "server/hold/idempotency.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

// Daemons of all releases must derive the same owner, so this is still the HTTP API's path.
constexpr char kHoldScope[] = "/v1/hold";

v1::AcquireRequest AcquireRequestOf(const v1::HoldRequest& hold) {
  v1::AcquireRequest acquire;
  acquire.set_namespace_(hold.namespace_());
  acquire.set_key(hold.key());
  if (hold.has_wait()) *acquire.mutable_wait() = hold.wait();
  if (hold.has_lease()) *acquire.mutable_lease() = hold.lease();
  if (hold.has_max_hold()) *acquire.mutable_max_hold() = hold.max_hold();
  if (hold.has_min_hold()) *acquire.mutable_min_hold() = hold.min_hold();
  acquire.set_mode(hold.mode());
  acquire.set_limit(hold.limit());
  acquire.set_ordering(hold.ordering());
  acquire.set_note(hold.note());
  acquire.set_traceparent(hold.traceparent());
  return acquire;
}

}  // namespace

absl::StatusOr<engine::Acquire> ToAcquire(const v1::HoldRequest& request, engine::CommandHead head,
                                          const SharedText& ns) {
  absl::StatusOr<engine::Acquire> command =
      ToAcquire(AcquireRequestOf(request), std::move(head), ns);
  if (!command.ok()) return command;
  if (command->max_hold == absl::ZeroDuration()) {
    return Fail(
        Reason::kInvalidField, "max_hold",
        "max_hold must not be 0 for a hold, because a frozen client would keep the lock forever");
  }
  command->owner =
      IdempotentOwner(request.command_id(), kHoldScope, command->head.principal, command->name);
  return command;
}

}  // namespace holdfast::server
