// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>

#include "server/front/front.h"
#include "server/grpc/call_status.h"
#include "server/grpc/connections.h"
#include "server/rpc/server_call.h"

namespace holdfast::server {

// Responds to LockService.WhoAmI.
void WhoAmI(const Front& front, std::unique_ptr<UnaryTransport> call);

}  // namespace holdfast::server
