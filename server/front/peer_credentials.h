// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "server/access/credentials.h"

struct grpc_auth_context;

namespace holdfast::server {

// Of a connection that gRPC has accepted. `peer` is gRPC's name for the other end.
PeerCredentials PeerCredentialsOf(const grpc_auth_context* context, std::string peer);
PeerCredentials PeerCredentialsOf(UnixPeer peer);

// `peer` is like "ipv4:127.0.0.1:7000", "ipv6:%5B::1%5D:7000" or "unix:". The last has no IP
// address.
std::string IpAddressOf(absl::string_view peer);
bool IsOnThisHost(absl::string_view peer);

}  // namespace holdfast::server
