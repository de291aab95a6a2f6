// SPDX-License-Identifier: Apache-2.0
//
// Sends `authorization: Bearer TOKEN` with each call of a channel. gRPC's call credentials would do
// this only over TLS, not over loopback or a Unix socket.
#pragma once

#include <grpcpp/support/client_interceptor.h>

#include <memory>

#include "absl/status/statusor.h"
#include "client/lib/endpoint.h"

namespace holdfast::client {

using InterceptorFactory = std::unique_ptr<grpc::experimental::ClientInterceptorFactoryInterface>;

// INVALID_ARGUMENT if the token cannot be read now. If its file becomes unreadable later, calls use
// the last token that was read.
absl::StatusOr<InterceptorFactory> BearerTokenInterceptor(const AuthOptions& auth);

}  // namespace holdfast::client
