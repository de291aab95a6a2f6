// SPDX-License-Identifier: Apache-2.0
#include "server/front/peer_credentials.h"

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

// An authority may check each kind of name differently, so no kind can pose as another.
std::vector<std::string> CertificateNamesOf(CertificateSubject subject) {
  // Names go into messages.
  const auto is_unprintable = [](const std::string& name) { return !CheckKey(name).ok(); };
  std::erase_if(subject.alternative_names, is_unprintable);
  std::erase_if(subject.common_names, is_unprintable);
  const auto is_plain = [](absl::string_view name) {
    return !absl::StrContains(name, '/') && !absl::StartsWith(name, "CN=");
  };
  std::vector<std::string> names = std::move(subject.alternative_names);
  const bool has_alternative_names = !names.empty();
  std::erase_if(names, [&](const std::string& name) {
    const bool is_uri =
        std::ranges::count(subject.uris, name) > 0 && absl::StrContains(name, "://");
    return !is_uri && !is_plain(name);
  });
  for (const std::string& common : subject.common_names) {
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

PeerCredentials PeerCredentialsOf(std::string peer, bool tls, CertificateSubject subject) {
  const bool confidential = tls || IsOnThisHost(peer);
  return {std::move(peer), confidential, CertificateNamesOf(std::move(subject))};
}

PeerCredentials PeerCredentialsOf(UnixPeer peer) {
  std::string address = absl::StrCat("unix:uid=", peer.uid, ",pid=", peer.pid);
  return {.address = std::move(address), .confidential = true, .unix_peer = std::move(peer)};
}

}  // namespace holdfast::server
