// SPDX-License-Identifier: Apache-2.0
//
// Why a call reached no daemon. Such a status has no Reason, because no daemon gave it one.
#pragma once

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace holdfast::client {

enum class TransportFailure {
  kOther,                 // also any status that a daemon returned
  kNoListener,            // the connection was refused, or the socket does not exist
  kNotPermitted,          // this user may not open the Unix socket
  kNoResponse,            // a deadline passed
  kHttpServer,            // HTTP/1, as on the ports of the console and the HTTP API
  kOtherProtocol,         // such as a store's
  kClosedAtConnect,       // as by a daemon that requires TLS or another client certificate
  kServerWithoutTls,      // the client used TLS
  kUntrustedCertificate,  // the daemon's certificate has another CA, or has expired
  kWrongServerName,       // the daemon's certificate is for another name
};

// UNAVAILABLE with kNoResponse, for a timeout that the client measures itself.
absl::Status NoResponseError(absl::string_view message);

TransportFailure TransportFailureOf(const absl::Status& status);

}  // namespace holdfast::client
