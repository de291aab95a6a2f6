// SPDX-License-Identifier: Apache-2.0
//
// Listening at an address of --listen. Not left to gRPC, whose own listener stops for good when the
// process has no file left for a connection.
#pragma once

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace holdfast::server {

// Listens until it is destroyed, and takes its socket file along. Its sockets do not block.
class ListenSocket {
 public:
  // "HOST:PORT": all addresses of that name, IPv6 as well where it is 0.0.0.0; port 0: any free
  // one. "unix:///path". UNAVAILABLE says what is wrong with it.
  static absl::StatusOr<ListenSocket> Open(absl::string_view address);

  // One that systemd listens at, and goes on with when it is destroyed here.
  static absl::StatusOr<ListenSocket> HandedOver(int file);

  ListenSocket(ListenSocket&& other) noexcept;
  ListenSocket& operator=(ListenSocket&&) = delete;
  ~ListenSocket();

  // One for each address of the name.
  const std::vector<int>& files() const { return files_; }
  // As given, but with the port that was chosen where 0 was asked for.
  const std::string& address() const { return address_; }
  // Else it is a Unix socket.
  bool is_tcp() const { return is_tcp_; }

 private:
  ListenSocket() = default;
  absl::Status OpenPath(const std::string& path);
  absl::Status OpenHost(const std::string& host, const std::string& port);

  std::vector<int> files_;
  std::string address_;
  bool is_tcp_ = false;
  std::string path_;  // of a Unix socket
};

// Makes room for a socket file: its folder must exist, a file that nobody listens at any more is
// removed, one in use is UNAVAILABLE.
absl::Status PrepareUnixSocket(const std::string& path);

}  // namespace holdfast::server
