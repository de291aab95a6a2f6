// SPDX-License-Identifier: Apache-2.0
#include "client/lib/transport_failure.h"

#include "absl/strings/cord.h"
#include "absl/strings/match.h"
#include "client/lib/convert.h"

namespace holdfast::client {
namespace {

constexpr absl::string_view kNoResponsePayload = "holdfast/no-response";

// gRPC returns UNAVAILABLE for every failed connection, and has the error of the kernel or of
// OpenSSL only in its text. This is the one place that reads it.
TransportFailure ParseGrpcError(absl::string_view text) {
  const auto has = [text](absl::string_view part) { return absl::StrContains(text, part); };
  if (has("Connection refused") || has("No such file or directory")) {
    return TransportFailure::kNoListener;
  }
  if (has("Permission denied")) return TransportFailure::kNotPermitted;
  if (has("before receiving SETTINGS") || has("Handshake timed out")) {
    return TransportFailure::kNoResponse;
  }
  if (has("connect an http1.x server")) return TransportFailure::kHttpServer;
  if (has("Failed parsing HTTP/2")) return TransportFailure::kOtherProtocol;
  if (has("wrong version number")) return TransportFailure::kServerWithoutTls;
  if (has("certificate verify failed")) return TransportFailure::kUntrustedCertificate;
  if (has("is not in peer certificate")) return TransportFailure::kWrongServerName;
  if (has("failed to connect") && has("Socket closed")) return TransportFailure::kClosedAtConnect;
  return TransportFailure::kOther;
}

}  // namespace

absl::Status NoResponseError(absl::string_view message) {
  absl::Status status = absl::UnavailableError(message);
  status.SetPayload(kNoResponsePayload, absl::Cord());
  return status;
}

TransportFailure TransportFailureOf(const absl::Status& status) {
  if (!IsUnreachable(status)) return TransportFailure::kOther;
  if (absl::IsDeadlineExceeded(status) || status.GetPayload(kNoResponsePayload).has_value()) {
    return TransportFailure::kNoResponse;
  }
  return ParseGrpcError(status.message());
}

}  // namespace holdfast::client
