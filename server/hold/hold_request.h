// SPDX-License-Identifier: Apache-2.0
//
// Turns the request of a hold into the engine's command.
#pragma once

#include "absl/status/statusor.h"
#include "holdfast/v1/lock.pb.h"
#include "src/engine/api/commands.h"

namespace holdfast::server {

// `ns` is the namespace of a request that names none. The request's `command_id` becomes the owner,
// and its API has checked it. Errors are INVALID_FIELD; the engine checks the remaining values.
absl::StatusOr<engine::Acquire> ToAcquire(const v1::HoldRequest& request, engine::CommandHead head,
                                          const SharedText& ns);

}  // namespace holdfast::server
