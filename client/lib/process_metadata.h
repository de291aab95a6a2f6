// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <grpcpp/client_context.h>

namespace holdfast::client {

// Adds this process's name, host and pid to a call that can take a lock, so that operators can find
// it. See ClientInfo in proto/holdfast/v1/types.proto.
void AddProcessMetadata(grpc::ClientContext& context);

}  // namespace holdfast::client
