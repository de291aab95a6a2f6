// SPDX-License-Identifier: Apache-2.0
//
// Identifies the client of an HTTP connection by the same rules as that of a gRPC connection.
#pragma once

#include <gnutls/gnutls.h>

#include <cstdint>

#include "absl/status/statusor.h"
#include "server/access/credentials.h"

namespace holdfast::server {

// `tls` is null on a plaintext connection, and has finished its handshake otherwise.
// UNAUTHENTICATED if the client's certificate is not trusted, or is required and missing.
absl::StatusOr<PeerCredentials> IdentifyHttpPeer(int socket, gnutls_session_t tls,
                                                 bool requires_certificate);

}  // namespace holdfast::server
