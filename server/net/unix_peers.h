// SPDX-License-Identifier: Apache-2.0
//
// Who is at the other end of each Unix socket connection.
//
// gRPC does not expose a call's socket, only the name of its peer, which it takes from getpeername.
// unix_peers.cc overrides that function while a connection is handed over, and names the peer by
// descriptor and serial. The descriptor alone is not enough: gRPC may close it while a call still
// exists, and the number can then come to mean another client.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "server/access/credentials.h"
#include "server/net/local_process.h"

namespace holdfast::server {

// Of a Unix socket; nullopt if the kernel does not name the peer.
std::optional<UnixPeer> UnixPeerOf(int file);

// Thread-safe.
class UnixPeers {
 public:
  struct Accepted {
    uint64_t serial = 0;  // differs for each connection, and is never 0
    UnixPeer peer;
    std::optional<AcceptedSocket> socket;
  };

  // Calls `hand_over`, which gives the descriptor to gRPC, unless the kernel does not name the
  // peer. Returns whether it did.
  bool Add(int file, const FileId& listener, absl::FunctionRef<void()> hand_over);
  // `peer` as gRPC reports it for a call; nullopt: not such a connection.
  std::optional<Accepted> Find(absl::string_view peer) const;

 private:
  mutable std::mutex mutex_;
  // Guarded by mutex_.
  absl::flat_hash_map<int, Accepted> by_file_;  // the latest connection with that number
  uint64_t last_serial_ = 0;
};

}  // namespace holdfast::server
