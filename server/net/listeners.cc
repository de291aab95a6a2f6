// SPDX-License-Identifier: Apache-2.0
#include "server/net/listeners.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/process/log.h"
#include "server/process/systemd.h"

namespace holdfast::server {
namespace {

// Adds the socket, or says what it was to be and why it is not.
absl::Status Take(absl::StatusOr<ListenSocket> socket, absl::string_view what,
                  std::vector<ListenSocket>& to) {
  if (!socket.ok()) {
    return absl::UnavailableError(
        absl::StrCat("cannot listen on ", what, ": ", socket.status().message()));
  }
  to.push_back(*std::move(socket));
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::vector<ListenSocket>> OpenListeners(const std::vector<std::string>& listen) {
  std::vector<ListenSocket> sockets;
  absl::Status status;
  for (const int file : SocketsHandedOver()) {
    const std::string what = absl::StrCat("systemd's socket with file descriptor ", file);
    status = Take(ListenSocket::HandedOver(file), what, sockets);
    if (!status.ok()) return status;
    LogInfo("serving on a socket from systemd; --listen is ignored",
            {{"address", sockets.back().address()}});
  }
  if (!sockets.empty()) return sockets;
  for (const std::string& address : listen) {
    status = Take(ListenSocket::Open(address), address, sockets);
    if (!status.ok()) return status;
  }
  return sockets;
}

}  // namespace holdfast::server
