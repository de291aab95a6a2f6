// SPDX-License-Identifier: Apache-2.0
//
// What a caller presents, whatever the transport, and who it turns out to be.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "src/base/shared_text.h"

namespace holdfast::server {

// The process at the other end of a Unix socket, as the kernel saw it connect.
struct UnixPeer {
  uint32_t uid = 0;
  int32_t pid = 0;
  std::vector<uint32_t> groups;  // the primary one first
};

// What all calls of a connection have in common.
struct PeerCredentials {
  std::string address;  // for people
  // TLS, loopback or a Unix socket: a token was not exposed to the network.
  bool confidential = false;
  // Of a verified client certificate: its subject alternative names, then "CN=" and its common
  // name.
  std::vector<std::string> certificate_names = {};
  std::optional<UnixPeer> unix_peer = std::nullopt;
};

struct Principal {
  SharedText name;  // an identity of the policy, or engine::kAnonymous
  // What identified it, without the secret: "token:" and 16 digits of the hash, "cert:NAME",
  // "uid:N" or "gid:N". For an anonymous caller, what it presented, if anything.
  SharedText credential = {};
};

// Whether a numeric address is on the loopback interface: "127.0.0.1", "::1", "::ffff:127.0.0.1".
bool IsLoopbackAddress(absl::string_view host);

}  // namespace holdfast::server
