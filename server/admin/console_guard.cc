// SPDX-License-Identifier: Apache-2.0
#include "server/admin/console_guard.h"

#include <arpa/inet.h>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace holdfast::server {
namespace {

// Any port is accepted, because a tunnel may have another one.
bool NamesThisHost(absl::string_view host_header) {
  const size_t colon = host_header.rfind(':');
  const bool has_port = colon != absl::string_view::npos && !absl::EndsWith(host_header, "]");
  const std::string host =
      absl::AsciiStrToLower(has_port ? host_header.substr(0, colon) : host_header);
  in_addr parsed = {};
  const bool is_ipv4 = inet_pton(AF_INET, host.c_str(), &parsed) == 1;
  return is_ipv4 ? absl::StartsWith(host, "127.") : host == "localhost" || host == "[::1]";
}

bool IsForwarded(const HttpRequest& request) {
  return request.headers.contains("forwarded") || request.headers.contains("x-forwarded-for") ||
         request.headers.contains("x-real-ip");
}

bool IsCrossOrigin(const HttpRequest& request) {
  // Other sites may link to the page.
  const bool opens_page = request.path == "/" && request.Header("sec-fetch-mode") == "navigate";
  const std::string site = request.Header("sec-fetch-site");
  if (!opens_page && (site == "cross-site" || site == "same-site")) return true;
  if (!request.headers.contains("origin")) return false;
  // A proxy may have terminated TLS, so the scheme is not known.
  const std::string origin = request.Header("origin");
  const std::string host = request.Header("host");
  return !absl::EqualsIgnoreCase(origin, absl::StrCat("http://", host)) &&
         !absl::EqualsIgnoreCase(origin, absl::StrCat("https://", host));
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
