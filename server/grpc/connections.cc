// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/connections.h"

#include <grpc/grpc_security.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "server/front/peer_credentials.h"
#include "src/base/names.h"
#include "src/engine/api/access.h"

namespace holdfast::server {
namespace {

std::vector<std::string> PropertiesOf(const grpc_auth_context* context, const char* name) {
  std::vector<std::string> values;
  grpc_auth_property_iterator all = grpc_auth_context_find_properties_by_name(context, name);
  while (const grpc_auth_property* const property = grpc_auth_property_iterator_next(&all)) {
    values.emplace_back(property->value, property->value_length);
  }
  return values;
}

// `peer` is gRPC's name for the other end.
PeerCredentials CredentialsOf(const grpc_auth_context* context, std::string peer) {
  const bool tls =
      std::ranges::count(PropertiesOf(context, GRPC_TRANSPORT_SECURITY_TYPE_PROPERTY_NAME),
                         GRPC_SSL_TRANSPORT_SECURITY_TYPE) > 0;
  return PeerCredentialsOf(std::move(peer), tls,
                           {PropertiesOf(context, GRPC_X509_SAN_PROPERTY_NAME),
                            PropertiesOf(context, GRPC_PEER_URI_PROPERTY_NAME),
                            PropertiesOf(context, GRPC_X509_CN_PROPERTY_NAME)});
}

std::string PrincipalOf(const grpc_auth_context* context) {
  grpc_auth_property_iterator names = grpc_auth_context_peer_identity(context);
  const grpc_auth_property* const first = grpc_auth_property_iterator_next(&names);
  if (first == nullptr) return engine::kAnonymous;
  const absl::string_view name(first->value, first->value_length);
  // It is shown to people and goes into messages.
  return CheckKey(name).ok() ? std::string(name) : absl::CHexEscape(name);
}

}  // namespace

// A client's address does not tell connections over a Unix socket apart. Each connection has an
// authentication context of its own, which is not reused while somebody holds on to it.
struct Connections::Known {
  Known(Connections* all, Id its_id, uint64_t lane, PeerCredentials peer,
        std::shared_ptr<ClientSocket> socket)
      : connections(*all),
        id(its_id),
        shared(
            lane, PrincipalOf(id), std::move(peer), all->max_unsent_bytes_,
            [bulk = all->bulk_, lane](std::function<void()> work) {
              bulk->Post(lane, std::move(work));
            },
            std::move(socket)) {}
  ~Known() {
    {
      const std::lock_guard<std::mutex> lock(connections.mutex_);
      const auto it = connections.known_.find(id);
      // Another call may have come meanwhile, and have made it known again.
      if (it != connections.known_.end() && it->second.expired()) connections.known_.erase(it);
    }
    grpc_auth_context_release(id);
  }
  Known(const Known&) = delete;
  Known& operator=(const Known&) = delete;

  Connections& connections;
  const Id id;
  Connection shared;
};

std::shared_ptr<Connection> Connections::Of(grpc::ServerContextBase& context) {
  grpc_auth_context* const name = grpc_call_auth_context(context.c_call());
  std::shared_ptr<Known> known;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    std::weak_ptr<Known>& entry = known_[name];
    known = entry.lock();
    if (known == nullptr) {
      PeerCredentials peer{context.peer()};
      std::shared_ptr<ClientSocket> socket = sockets_.Find(peer.address);
      std::optional<UnixPeers::Accepted> local = unix_peers_.Find(peer.address);
      if (local.has_value()) {
        peer = PeerCredentialsOf(std::move(local->peer));
      } else if (has_policy_) {
        peer = CredentialsOf(name, std::move(peer.address));
      }
      entry = known =
          std::make_shared<Known>(this, name, ++last_lane_, std::move(peer), std::move(socket));
      if (local.has_value()) known->shared.accepted = local->socket;
    } else {
      grpc_auth_context_release(name);
    }
  }
  return {known, &known->shared};
}

HeaderLookup HeadersOf(const grpc::ServerContext& context) {
  return [&context](const char* name) -> absl::string_view {
    const auto header = context.client_metadata().find(name);
    if (header == context.client_metadata().end()) return {};
    return {header->second.data(), header->second.size()};
  };
}

}  // namespace holdfast::server
