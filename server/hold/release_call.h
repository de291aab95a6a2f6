// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <string>

#include "server/front/engine_call.h"
#include "server/hold/handle.h"
#include "server/hold/hold_call.h"
#include "server/hold/responders.h"

namespace holdfast::server {

// Releases the lock of a handle. If that is a hold at another daemon, or from before a restart, its
// session is first resumed here. A disconnect does not cancel a release.
//
// The attempts of a retried hold are one lock, so their holds are released too, wherever they are.
void StartReleaseCall(const Caller& caller, HoldsByOwner* holds, LockHandle handle,
                      absl::string_view idempotency_key, const Connection& connection,
                      const HeaderLookup& headers, std::shared_ptr<ReleaseResponder> responder);

// Whether the error says that the lock no longer exists.
bool MeansLockHasEnded(const absl::Status& error);

}  // namespace holdfast::server
