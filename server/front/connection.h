// SPDX-License-Identifier: Apache-2.0
//
// What the calls of one connection have in common: a turn in the engine's queue, and how much may
// be under way for them in either direction. So a client gains nothing by having many streams.
#pragma once

#include <grpcpp/support/byte_buffer.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "server/access/credentials.h"
#include "server/loop/byte_budget.h"
#include "server/net/client_socket.h"
#include "server/net/unix_peers.h"
#include "src/base/shared_text.h"

namespace holdfast::server {

// How large the next report of a key (an Inspect's answer) may be, judging by those before it: as
// much is set aside when it is asked for, so that only few large ones are under way at a time.
// Thread-safe; two at once may miss the size of one.
class ExpectedReport {
 public:
  size_t expected() const { return bytes_.load(std::memory_order_relaxed); }
  void NoteSize(size_t bytes);

 private:
  static constexpr size_t kLeast = size_t{256} << 10;  // one of a crowded key may always come
  std::atomic<size_t> bytes_{size_t{1} << 20};
};

struct Connection {
  // `later`: of its budgets.
  Connection(uint64_t its_lane, std::string its_principal, PeerCredentials its_peer,
             size_t max_unsent_bytes, const ByteBudget::Later& later,
             std::shared_ptr<ClientSocket> its_socket);

  // A whole request came, and a call ended that was cancelled.
  void NoteRequest(const grpc::ByteBuffer& request) {
    const bool came = request.Valid();  // not where the call was reset before it
    if (came && socket != nullptr) socket->NoteRequest(request.Length());
  }
  void NoteCancelled() {
    if (socket != nullptr) socket->NoteCancelled();
  }

  // The client's process if the connection is direct, or null. A connection has at most one.
  std::shared_ptr<const LocalProcess> DirectProcess(const ProcessClaim& claim);

  const uint64_t lane;  // of EngineLoop's batches; what the engine calls a connection
  // Who is at its other end, as its certificate says: the first subject alternative name, else the
  // common name. engine::kAnonymous without a certificate. Under a policy each call has its own.
  const SharedText principal;
  const PeerCredentials peer;  // without a policy, only its address is set
  // Commands that the engine has not taken yet.
  const std::shared_ptr<ByteBudget> queued;
  // Answers of unary calls that the client has not read, and pages of listings.
  const std::shared_ptr<ByteBudget> answers;
  const std::shared_ptr<ByteBudget> pages;
  ExpectedReport reports;
  // Events of sessions: as much as some of them may have, so that one does not hold up the others.
  const std::shared_ptr<ByteBudget> events;
  const std::shared_ptr<ClientSocket> socket;  // null: not over TCP
  std::optional<AcceptedSocket> accepted;      // set before the first call gets the connection

 private:
  std::mutex process_mutex_;
  std::shared_ptr<const LocalProcess> process_;  // guarded by process_mutex_
};

}  // namespace holdfast::server
