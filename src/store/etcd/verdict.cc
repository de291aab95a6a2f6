// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/verdict.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace holdfast::etcd {
namespace {

constexpr absl::string_view kFromEtcd = "etcdserver: ";

bool Mentions(const grpc::Status& status, absl::string_view message) {
  return absl::StrContains(status.error_message(), message);
}

}  // namespace

Verdict VerdictOn(const grpc::Status& status) {
  if (status.ok()) return Verdict::kDone;
  // "user name is empty": authentication was enabled after this connection was opened.
  if (Mentions(status, "invalid auth token") || Mentions(status, "user name is empty") ||
      Mentions(status, "revision of auth store is old")) {
    return Verdict::kTokenRefused;
  }
  if (Mentions(status, "requested lease not found")) return Verdict::kLeaseGone;
  switch (status.error_code()) {
    case grpc::StatusCode::RESOURCE_EXHAUSTED:
    case grpc::StatusCode::PERMISSION_DENIED:
    case grpc::StatusCode::UNAUTHENTICATED:
      return Verdict::kRefused;
    case grpc::StatusCode::UNAVAILABLE:  // "request timed out", "leader changed", too
    case grpc::StatusCode::DEADLINE_EXCEEDED:
    case grpc::StatusCode::CANCELLED:
      return Verdict::kUnknown;
    default:
      return absl::StartsWith(status.error_message(), kFromEtcd) ? Verdict::kRefused
                                                                 : Verdict::kUnknown;
  }
}

StoreFailure FailureOf(const grpc::Status& status) {
  const std::string& message = status.error_message();
  const auto refused = [&](StoreFailureKind kind, absl::string_view advice) {
    return StoreFailure{kind, false, absl::StrCat(message, advice.empty() ? "" : ": ", advice)};
  };
  if (VerdictOn(status) == Verdict::kUnknown) {
    return {StoreFailureKind::kUnreachable, true, message};
  }
  if (Mentions(status, "database space exceeded")) {
    return refused(StoreFailureKind::kOutOfMemory,
                   "compact and defragment etcd or raise its quota, then disarm the alarm");
  }
  if (Mentions(status, "request is too large")) return refused(StoreFailureKind::kLimit, "");
  if (Mentions(status, "permission denied")) {
    return refused(StoreFailureKind::kRefused,
                   "grant the store's user readwrite on the prefix in the store's URL");
  }
  if (Mentions(status, "user name is empty")) {
    return refused(StoreFailureKind::kRefused, "add a user and password to the store's URL");
  }
  return refused(StoreFailureKind::kRefused, "");
}

std::string WhyNoConnection(const grpc::Status& status, const std::string& server) {
  if (status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED) {
    return absl::StrCat("timed out: no response from etcd at ", server);
  }
  if (Mentions(status, "authentication failed")) {
    return "etcd rejected the password; check the user and password in the store's URL";
  }
  if (VerdictOn(status) != Verdict::kUnknown) return FailureOf(status).message;
  if (Mentions(status, "Connection refused")) {
    return absl::StrCat("connection refused: nothing is listening on ", server);
  }
  if (Mentions(status, "DNS resolution failed")) {
    return absl::StrCat("cannot resolve the store's host name ", server);
  }
  // gRPC puts its own activity before the cause.
  const std::string what_went_wrong = "last error: ";
  std::string message = status.error_message();
  const size_t at = message.rfind(what_went_wrong);
  if (at != std::string::npos) message.erase(0, at + what_went_wrong.size());
  if (Mentions(status, "handshake failed")) {
    return absl::StrCat("TLS failed: ", message,
                        "; check the certificate, its name, and that the port uses TLS");
  }
  if (Mentions(status, "failed to connect")) {
    return absl::StrCat("the connection failed: ", message,
                        "; the port may require TLS or a client certificate");
  }
  return absl::StrCat("the connection broke: ", message, " (", server, ")");
}

}  // namespace holdfast::etcd
