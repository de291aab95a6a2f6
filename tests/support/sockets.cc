// SPDX-License-Identifier: Apache-2.0
#include "tests/support/sockets.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <deque>

namespace holdfast::testing {
namespace {

int OpenSocket(const Endpoint& endpoint, bool binds) {
  const auto open = [binds](int family, const auto& address) {
    const int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int reuse = binds ? 1 : 0;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse);
    const auto* const name = reinterpret_cast<const sockaddr*>(&address);
    if ((binds ? bind : connect)(fd, name, sizeof address) == 0) return fd;
    close(fd);
    return -1;
  };
  if (const int* const port = std::get_if<int>(&endpoint)) {
    return open(
        AF_INET,
        sockaddr_in{AF_INET, htons(static_cast<uint16_t>(*port)), {htonl(INADDR_LOOPBACK)}, {}});
  }
  sockaddr_un address = {AF_UNIX, {}};
  std::get<std::string>(endpoint).copy(address.sun_path, sizeof address.sun_path - 1);
  return open(AF_UNIX, address);
}

}  // namespace

int ConnectTo(const Endpoint& endpoint) { return OpenSocket(endpoint, /*binds=*/false); }
int BindTo(const Endpoint& endpoint) { return OpenSocket(endpoint, /*binds=*/true); }

int FreePort() {
  constexpr size_t kMaxReserved = 200;
  static std::deque<int> reserved;
  reserved.push_back(BindTo(0));
  if (reserved.size() > kMaxReserved) {
    close(reserved.front());
    reserved.pop_front();
  }
  sockaddr_in address = {};
  socklen_t length = sizeof address;
  getsockname(reserved.back(), reinterpret_cast<sockaddr*>(&address), &length);
  return ntohs(address.sin_port);
}

}  // namespace holdfast::testing
