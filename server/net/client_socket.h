// SPDX-License-Identifier: Apache-2.0
//
// The sockets of the connections that gRPC serves, looked at from outside. gRPC reads what a client
// sends before anybody else sees it, and keeps it until a request is complete, however long that
// is. So who sends very much that is no whole request is found by what the system says of its
// socket, and its connection is closed. So is that of a client that begins calls only to cancel
// them: each costs the daemon far more than the client.
//
// Over TCP only: of a Unix socket the system says neither what came over it nor who is at its other
// end. Who may open its file is the operator's choice.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "server/config/connection_limits.h"
#include "server/net/known_socket.h"
#include "server/process/repeater.h"
#include "src/base/limits.h"

namespace holdfast::server {

// What a connection may have sent of requests that are not complete: several of the largest.
inline constexpr uint64_t kMaxUnfinishedBytes = uint64_t{64} << 20;
// What it may have sent since it was last sent anything, or a request of it came. For requests
// HTTP/2 wants word of us more often; a flood of streams that are reset wants none, and may keep
// gRPC from ever telling us of them.
inline constexpr uint64_t kMaxUnansweredBytes = uint64_t{2} << 20;
// For how long gRPC may leave what it sent where it is. It does so where a client does not read
// what it is told of its streams, and keeps all that is unfinished of them as long as that lasts.
inline constexpr double kMaxUnreadSeconds = 10;

// One connection's, whose file is gRPC's.
class ClientSocket {
 public:
  // Of a connection that was just accepted; null: not over TCP.
  static std::shared_ptr<ClientSocket> Of(int file, bool encrypted = false);

  // As gRPC calls it, without what it escapes.
  const std::string& peer() const { return peer_; }
  const KnownSocket& socket() const { return socket_; }

  // A whole request of so many bytes was taken. Any thread.
  void NoteRequest(size_t bytes);
  // A call ended that was cancelled. Any thread.
  void NoteCancelled() { cancelled_.fetch_add(1, std::memory_order_relaxed); }
  // Closes the connection. False: it is gone. Any thread.
  bool Shut() const;

  // One thread looks, now and then:
  struct Seen {
    uint64_t unfinished_bytes = 0;  // received so far, and no whole request, about
    uint64_t unanswered_bytes = 0;  // received since the last sign of its being served
    double unread_seconds = 0;      // since gRPC took some of what is there
    bool cancels_too_many = false;
  };
  // `seconds` after the last look.
  Seen Look(const CancelBounds& bounds, double seconds);

 private:
  ClientSocket(int file, std::string peer, bool encrypted);

  const KnownSocket socket_;
  const std::string peer_;
  const uint64_t small_talk_factor_;
  std::atomic<uint64_t> taken_{0};
  std::atomic<uint64_t> cancelled_{0};
  // The looking thread's.
  uint64_t accounted_ = 0;  // of what was received
  uint64_t served_at_ = 0;  // what was received when it was last seen to be served
  uint64_t sent_ = 0;       // at the last look, and so the next
  uint32_t segments_ = 0;   // the same, with something in them
  uint64_t counted_ = 0;    // of taken_
  uint64_t read_ = 0;       // by gRPC, of what was received
  double unread_seconds_ = 0;
  double cancels_ = 0;  // beyond what a second may have
};

// All of them. Thread-safe.
class ClientSockets {
 public:
  explicit ClientSockets(const CancelBounds& cancels);
  ClientSockets(const ClientSockets&) = delete;
  ClientSockets& operator=(const ClientSockets&) = delete;

  // Before gRPC has it.
  void Add(int file, bool encrypted = false);
  // `peer` as gRPC says it of a call; null: there is none.
  std::shared_ptr<ClientSocket> Find(absl::string_view peer);

 private:
  // At the next ones, in turn.
  void LookAtSome();
  // Why the connection is to be closed; empty: it is not.
  std::string WhatIsWrongWith(ClientSocket& socket) const;

  const CancelBounds cancels_;
  std::mutex mutex_;
  // Guarded by mutex_.
  std::vector<std::shared_ptr<ClientSocket>> by_file_;  // the newest that had the number
  absl::flat_hash_map<std::string, int> by_peer_;
  size_t next_ = 0;  // of by_file_, to be looked at
  Repeater looks_;   // suspended while there is no socket
};

}  // namespace holdfast::server
