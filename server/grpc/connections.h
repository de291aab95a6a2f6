// SPDX-License-Identifier: Apache-2.0
//
// Finds the connection that a gRPC call came over.
#pragma once

#include <grpcpp/server_context.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>

#include "absl/container/flat_hash_map.h"
#include "server/front/bulk_thread.h"
#include "server/front/caller_info.h"
#include "server/front/connection.h"

struct grpc_auth_context;

namespace holdfast::server {

// Thread-safe. Outlives the calls.
class Connections {
 public:
  // `bulk` does what waited for room; it outlives them.
  Connections(size_t max_unsent_bytes, const CancelBounds& cancels, BulkThread* bulk,
              bool has_policy = false)
      : max_unsent_bytes_(max_unsent_bytes),
        has_policy_(has_policy),
        bulk_(bulk),
        sockets_(cancels) {}

  // A connection was accepted, and gRPC gets it after this.
  void Add(int file, bool encrypted) { sockets_.Add(file, encrypted); }
  // See UnixPeers::Add.
  bool AddUnixPeer(int file, const FileId& listener, absl::FunctionRef<void()> hand_over) {
    return unix_peers_.Add(file, listener, hand_over);
  }

  // That of a call. Calls that are under way at the same time have the same one if they came over
  // the same connection, and only then.
  std::shared_ptr<Connection> Of(grpc::ServerContextBase& context);

 private:
  struct Known;
  using Id = grpc_auth_context*;

  const size_t max_unsent_bytes_;
  const bool has_policy_;
  BulkThread* const bulk_;
  ClientSockets sockets_;
  UnixPeers unix_peers_;
  std::mutex mutex_;
  uint64_t last_lane_ = uint64_t{1} << 63;               // never a channel's number
  absl::flat_hash_map<Id, std::weak_ptr<Known>> known_;  // guarded by mutex_
};

// The call's metadata. `context` outlives the result.
HeaderLookup HeadersOf(const grpc::ServerContext& context);

}  // namespace holdfast::server
