// SPDX-License-Identifier: Apache-2.0
//
// Finds and watches the process at the other end of a direct local connection.
//
// The peer of a local socket can be a tunnel, whose end proves nothing about the client. So the
// client states who it is and what it dialed, and the connection is direct in these cases:
//  * Same pid namespace, Unix socket: the kernel names the client's pid as the peer.
//  * Same pid namespace, TCP: the peer is on this host, and the client dialed our port. The process
//    that is watched is the client's own, so the end of an undetected tunnel is no false proof.
//  * Another pid namespace, Unix socket: the client dialed our socket file, so it is the peer.
//    Unless that namespace is nested in ours, this needs SO_PEERPIDFD (Linux 6.5).
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>

#include "absl/time/time.h"
#include "server/net/known_socket.h"

namespace holdfast::server {

struct FileId {
  uint64_t device = 0;
  uint64_t inode = 0;  // 0: unknown
  friend bool operator==(const FileId&, const FileId&) = default;
};

// The file of a listening Unix socket. Call it at the start, because the path can be replaced.
FileId SocketFileOf(int listener);

// v1::ClientProcess.
struct ProcessClaim {
  std::string boot_id;
  uint64_t pid_namespace = 0;
  uint32_t pid = 0;
  uint32_t port = 0;
  FileId socket_file;
  friend bool operator==(const ProcessClaim&, const ProcessClaim&) = default;
};

// A connection that gRPC owns.
struct AcceptedSocket {
  KnownSocket socket;
  bool is_tcp = false;
  FileId listener_file = {};  // of a Unix socket
};

// The port at our end of a TCP connection. 0 for a Unix socket, or if the connection is gone.
uint32_t LocalPortOf(const AcceptedSocket& connection);

// Thread-safe. It keeps one file descriptor open.
class LocalProcess {
 public:
  // Null if the connection is not direct, or the process cannot be watched.
  static std::shared_ptr<const LocalProcess> Find(const AcceptedSocket& connection,
                                                  const ProcessClaim& claim);
  ~LocalProcess();
  LocalProcess(const LocalProcess&) = delete;
  LocalProcess& operator=(const LocalProcess&) = delete;

  const ProcessClaim& claim() const { return claim_; }
  bool HasExited() const;
  // Whether its end of the connection was open at some moment within the last `period`, and gRPC
  // has read all that it sent. Over TCP this sends a probe, whose result a later call returns.
  // Always false unless a tunnel can be ruled out, for which TCP needs access to /proc/PID/fd.
  bool WasConnectedWithin(absl::Duration period) const;

 private:
  LocalProcess(const AcceptedSocket& connection, ProcessClaim claim, int pidfd);

  const AcceptedSocket connection_;
  const ProcessClaim claim_;
  const int pidfd_;
  mutable std::once_flag checked_for_tunnel_;
  mutable bool is_the_peer_ = false;
};

}  // namespace holdfast::server
