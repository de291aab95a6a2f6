// SPDX-License-Identifier: Apache-2.0
#include "server/front/peer_credentials.h"

#include <grpc/grpc_security.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "src/base/names.h"

namespace holdfast::server {
namespace {

// Those that are printable: names go into messages.
std::vector<std::string> PropertiesOf(const grpc_auth_context* context, const char* name) {
  std::vector<std::string> values;
  grpc_auth_property_iterator all = grpc_auth_context_find_properties_by_name(context, name);
  while (const grpc_auth_property* const property = grpc_auth_property_iterator_next(&all)) {
    std::string value(property->value, property->value_length);
    if (CheckKey(value).ok()) values.push_back(std::move(value));
  }
  return values;
}

// An authority may check each kind of name differently, so no kind can pose as another.
std::vector<std::string> CertificateNamesOf(const grpc_auth_context* context) {
  const auto is_plain = [](absl::string_view name) {
    return !absl::StrContains(name, '/') && !absl::StartsWith(name, "CN=");
  };
  const std::vector<std::string> uris = PropertiesOf(context, GRPC_PEER_URI_PROPERTY_NAME);
  std::vector<std::string> names = PropertiesOf(context, GRPC_X509_SAN_PROPERTY_NAME);
  const bool has_alternative_names = !names.empty();
  std::erase_if(names, [&](const std::string& name) {
    const bool is_uri = std::ranges::count(uris, name) > 0 && absl::StrContains(name, "://");
    return !is_uri && !is_plain(name);
  });
  for (const std::string& common : PropertiesOf(context, GRPC_X509_CN_PROPERTY_NAME)) {
    if (!has_alternative_names && is_plain(common)) names.push_back(common);
    names.push_back(absl::StrCat("CN=", common));
  }
  return names;
}

}  // namespace

std::string IpAddressOf(absl::string_view peer) {
  if (!absl::ConsumePrefix(&peer, "ipv4:") && !absl::ConsumePrefix(&peer, "ipv6:")) return "";
  return absl::StrReplaceAll(peer.substr(0, peer.rfind(':')),
                             {{"%5B", ""}, {"%5D", ""}, {"[", ""}, {"]", ""}});
}

bool IsOnThisHost(absl::string_view peer) {
  return absl::StartsWith(peer, "unix") || IsLoopbackAddress(IpAddressOf(peer));
}

PeerCredentials PeerCredentialsOf(const grpc_auth_context* context, std::string peer) {
  const bool tls =
      std::ranges::count(PropertiesOf(context, GRPC_TRANSPORT_SECURITY_TYPE_PROPERTY_NAME),
                         GRPC_SSL_TRANSPORT_SECURITY_TYPE) > 0;
  const bool confidential = tls || IsOnThisHost(peer);
  return {std::move(peer), confidential, CertificateNamesOf(context)};
}

PeerCredentials PeerCredentialsOf(UnixPeer peer) {
  std::string address = absl::StrCat("unix:uid=", peer.uid, ",pid=", peer.pid);
  return {.address = std::move(address), .confidential = true, .unix_peer = std::move(peer)};
}

}  // namespace holdfast::server
