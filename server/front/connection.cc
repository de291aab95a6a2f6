// SPDX-License-Identifier: Apache-2.0
#include "server/front/connection.h"

#include <grpc/grpc_security.h>

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "server/front/peer_credentials.h"
#include "src/base/limits.h"
#include "src/base/names.h"
#include "src/engine/api/access.h"

namespace holdfast::server {

void ExpectedReport::NoteSize(size_t bytes) {
  // Slowly down: who asks for small ones in between gets no crowd of large ones for it.
  const size_t before = expected();
  bytes_.store(std::max({bytes, before - before / 64, kLeast}), std::memory_order_relaxed);
}

Connection::Connection(uint64_t its_lane, std::string its_principal, PeerCredentials its_peer,
                       size_t max_unsent_bytes, const ByteBudget::Later& later,
                       std::shared_ptr<ClientSocket> its_socket)
    : lane(its_lane),
      principal(std::move(its_principal)),
      peer(std::move(its_peer)),
      queued(std::make_shared<ByteBudget>(limits::kMaxQueuedBytesPerConnection, later)),
      answers(std::make_shared<ByteBudget>(max_unsent_bytes, later)),
      pages(std::make_shared<ByteBudget>(max_unsent_bytes, later)),
      events(std::make_shared<ByteBudget>(
          limits::kMaxUnreadSessionsPerConnection * max_unsent_bytes, later)),
      socket(std::move(its_socket)) {
  if (socket != nullptr) accepted = AcceptedSocket{socket->socket(), /*is_tcp=*/true};
}

std::shared_ptr<const LocalProcess> Connection::DirectProcess(const ProcessClaim& claim) {
  const std::lock_guard<std::mutex> lock(process_mutex_);
  if (process_ == nullptr && accepted.has_value()) process_ = LocalProcess::Find(*accepted, claim);
  return process_ != nullptr && process_->claim() == claim ? process_ : nullptr;
}

namespace {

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
        peer = PeerCredentialsOf(name, std::move(peer.address));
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

}  // namespace holdfast::server
