// SPDX-License-Identifier: Apache-2.0
#include "server/http/origin.h"

#include <arpa/inet.h>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace holdfast::server {

bool NamesThisHost(absl::string_view host_header) {
  const size_t colon = host_header.rfind(':');
  const bool has_port = colon != absl::string_view::npos && !absl::EndsWith(host_header, "]");
  const std::string host =
      absl::AsciiStrToLower(has_port ? host_header.substr(0, colon) : host_header);
  in_addr parsed = {};
  const bool is_ipv4 = inet_pton(AF_INET, host.c_str(), &parsed) == 1;
  return is_ipv4 ? absl::StartsWith(host, "127.") : host == "localhost" || host == "[::1]";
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

}  // namespace holdfast::server
