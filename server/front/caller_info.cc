// SPDX-License-Identifier: Apache-2.0
#include "server/front/caller_info.h"

#include <memory>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "server/front/peer_credentials.h"

namespace holdfast::server {
namespace {

constexpr size_t kMaxClientHostBytes = 253;

absl::string_view MetadataText(const HeaderLookup& headers, const char* name, size_t max_bytes) {
  const absl::string_view text = headers(name);
  return text.size() <= max_bytes && CheckPrefix(text).ok() ? text : absl::string_view();
}

engine::ClientInfo DescribeCaller(const Front& front, const Connection& connection,
                                  const HeaderLookup& headers, const SharedText& principal) {
  const PeerCredentials& peer = connection.peer;
  engine::ClientInfo client{
      .name =
          std::string(MetadataText(headers, "holdfast-client-name", limits::kMaxClientNameBytes)),
      .host = std::string(MetadataText(headers, "holdfast-client-host", kMaxClientHostBytes)),
      .principal = std::string(principal),
      .peer = peer.address,
      .daemon_id = front.daemon_id,
      .daemon_host = front.host};
  if (client.name.empty()) {
    const absl::string_view agent =
        MetadataText(headers, "user-agent", limits::kMaxClientNameBytes);
    client.name = std::string(agent.substr(0, agent.find(' ')));
  }
  if (client.host.empty()) {
    client.host = IsOnThisHost(peer.address) ? front.host : IpAddressOf(peer.address);
  }
  if (!absl::SimpleAtoi(MetadataText(headers, "holdfast-client-pid", 10), &client.pid)) {
    client.pid = peer.unix_peer.has_value() ? static_cast<uint32_t>(peer.unix_peer->pid) : 0;
  }
  return client;
}

}  // namespace

ProcessClaim ClaimOf(const v1::ClientProcess& process) {
  return {process.boot_id(),
          process.pid_namespace(),
          process.pid(),
          process.port(),
          {process.socket_device(), process.socket_inode()}};
}

engine::ClientPtr SessionClientOf(const Front& front, const Connection& connection,
                                  const HeaderLookup& headers, const SharedText& principal,
                                  const std::string& name) {
  engine::ClientInfo client = DescribeCaller(front, connection, headers, principal);
  if (!name.empty()) client.name = name;
  return std::make_shared<engine::ClientInfo>(std::move(client));
}

engine::ClientPtr SessionlessClientOf(const Front& front, const Connection& connection,
                                      const HeaderLookup& headers, const SharedText& principal) {
  engine::ClientInfo client = DescribeCaller(front, connection, headers, principal);
  // Without the port, a program that connects for each call is still one client.
  if (absl::StartsWith(client.peer, "ip")) client.peer = IpAddressOf(client.peer);
  const uint64_t hash = absl::HashOf(client.name, client.host, client.pid, client.principal,
                                     client.peer, client.daemon_id);
  client.id = absl::StrFormat("%012x", hash >> 16);
  return std::make_shared<engine::ClientInfo>(std::move(client));
}

}  // namespace holdfast::server
