// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <grpcpp/security/server_credentials.h>

#include <memory>

#include "server/config/tls_files.h"

namespace holdfast::server {

// TLS with the files that are in force when a connection begins. For one listener; `files` outlives
// its server. gRPC's own reloading credentials (FileWatcherCertificateProvider) let go of the old
// certificate before they know whether the new one is any good.
std::shared_ptr<grpc::ServerCredentials> TlsCredentials(const TlsFiles& files);

}  // namespace holdfast::server
