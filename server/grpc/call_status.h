// SPDX-License-Identifier: Apache-2.0
//
// How failures look to a gRPC client.
#pragma once

#include <grpcpp/server_context.h>
#include <grpcpp/support/status.h>

#include "absl/status/status.h"
#include "src/engine/api/events.h"

namespace holdfast::server {

// Adds an error's reason, field and details to the call's trailing metadata, as
// proto/holdfast/v1/types.proto says. Call it once, before the call is finished.
grpc::Status ToGrpcStatus(const absl::Status& status, grpc::ServerContext& context);

// The same for a Hold of a key that is locked.
grpc::Status ToGrpcStatus(const engine::NotAcquired& refusal, grpc::ServerContext& context);

}  // namespace holdfast::server
