// SPDX-License-Identifier: Apache-2.0
#include "server/front/connection.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"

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

}  // namespace holdfast::server
