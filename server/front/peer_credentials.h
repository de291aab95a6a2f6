// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "server/access/credentials.h"

struct grpc_auth_context;

namespace holdfast::server {

// Of a connection that gRPC has accepted. `peer` is gRPC's name for the other end.
PeerCredentials PeerCredentialsOf(const grpc_auth_context* context, std::string peer);
PeerCredentials PeerCredentialsOf(UnixPeer peer);

}  // namespace holdfast::server
