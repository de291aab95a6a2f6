// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "server/http/call.h"

namespace holdfast::server {

// Responds with the engine's reply to an Acquire, a Renew or an Inspect. A disconnect cancels a
// wait, and undoes a grant that has not been sent.
void StartCommandCall(const HttpCaller& caller, engine::Command command);

}  // namespace holdfast::server
