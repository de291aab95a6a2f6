// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "server/http/call.h"
#include "server/http/handle.h"
#include "server/http/hold_call.h"

namespace holdfast::server {

// POST /v1/release. If the handle is that of a hold at another daemon, or from before a restart,
// its session is first resumed here, as `client`. A disconnect does not cancel a release.
//
// The attempts of a retried hold are one lock, so their holds are released too, wherever they are.
void StartReleaseCall(const HttpCaller& caller, HoldsByOwner* holds, LockHandle handle,
                      std::string command_id, engine::ClientPtr client);

}  // namespace holdfast::server
