// SPDX-License-Identifier: Apache-2.0
//
// Describes the program behind a call, from its metadata and its connection.
#pragma once

#include <grpcpp/server_context.h>

#include <string>

#include "server/front/front.h"
#include "src/engine/api/client_info.h"

namespace holdfast::server {

// Metadata that is not printable or too long is ignored: it must not cost anybody a lock.
engine::ClientPtr SessionClientOf(const Front& front, const Connection& connection,
                                  const grpc::ServerContext& context, const SharedText& principal,
                                  const std::string& name);
// Has the same id for each call of the same program.
engine::ClientPtr SessionlessClientOf(const Front& front, const Connection& connection,
                                      const grpc::ServerContext& context,
                                      const SharedText& principal);

}  // namespace holdfast::server
