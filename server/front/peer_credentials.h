// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>
#include <vector>

#include "server/access/credentials.h"

namespace holdfast::server {

// The names in a verified client certificate.
struct CertificateSubject {
  std::vector<std::string> alternative_names;
  std::vector<std::string> uris;  // those of the alternative names that have this type
  std::vector<std::string> common_names;
};

// Of a TCP connection.
PeerCredentials PeerCredentialsOf(std::string peer, bool tls, CertificateSubject subject);
PeerCredentials PeerCredentialsOf(UnixPeer peer);

// `peer` is like "ipv4:127.0.0.1:7000", "ipv6:%5B::1%5D:7000" or "unix:". The last has no IP
// address.
std::string IpAddressOf(absl::string_view peer);
bool IsOnThisHost(absl::string_view peer);

}  // namespace holdfast::server
