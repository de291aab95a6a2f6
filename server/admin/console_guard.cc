// SPDX-License-Identifier: Apache-2.0
#include "server/admin/console_guard.h"

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/http/origin.h"

namespace holdfast::server {
namespace {

bool IsForwarded(const HttpRequest& request) {
  return request.headers.contains("forwarded") || request.headers.contains("x-forwarded-for") ||
         request.headers.contains("x-real-ip");
}

std::string BearerAuthorization(const HttpRequest& request) {
  constexpr absl::string_view kBasic = "Basic ";
  std::string header = request.Header("authorization");
  std::string decoded;
  if (!absl::StartsWithIgnoreCase(header, kBasic) ||
      !absl::Base64Unescape(header.substr(kBasic.size()), &decoded)) {
    return header;
  }
  return absl::StrCat("Bearer ", decoded.substr(decoded.find(':') + 1));
}

}  // namespace

absl::StatusOr<ConsoleUser> AdmitToConsole(const HttpRequest& request, AccessControl& access) {
  if (IsCrossOrigin(request)) {
    return absl::PermissionDeniedError("the console accepts no requests from another origin");
  }
  const PeerCredentials peer{.address = absl::StrCat("console:", request.peer),
                             .confidential = request.loopback || request.tls};
  const std::string authorization = access.has_policy() ? BearerAuthorization(request) : "";
  const bool is_local =
      request.loopback && !IsForwarded(request) && NamesThisHost(request.Header("host"));
  if (!is_local && authorization.empty()) {
    // A prompt for a token that would cross the network in plaintext must not appear.
    if (access.has_policy() && peer.confidential) {
      return absl::UnauthenticatedError("sign in with a token as the password");
    }
    return absl::PermissionDeniedError(
        "the console is open to http://localhost on the daemon's host, for example through "
        "`kubectl port-forward`, or a published container port with --console-forwarded; other "
        "clients need HTTPS and a token of --policy");
  }
  absl::StatusOr<Principal> principal = access.Authenticate(peer, authorization);
  if (principal.ok()) {
    return ConsoleUser{*std::move(principal), peer.address, !authorization.empty()};
  }
  return peer.confidential ? principal.status()
                           : absl::PermissionDeniedError(principal.status().message());
}

}  // namespace holdfast::server
