// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "server/front/audited.h"
#include "server/front/engine_call.h"
#include "server/http/client.h"

namespace holdfast::server {

// Responds with the engine's reply to an Acquire, a Renew, a ForceRelease or an Inspect. A
// disconnect cancels a wait, and undoes a grant that has not been sent. `audit` gets the result.
void StartCommandCall(const Caller& caller, HttpClient& client, engine::Command command,
                      AuditResult audit = nullptr);

}  // namespace holdfast::server
