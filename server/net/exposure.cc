// SPDX-License-Identifier: Apache-2.0
#include "server/net/exposure.h"

#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>

#include "server/access/credentials.h"

namespace holdfast::server {

bool IsBoundToLoopback(int file) {
  sockaddr_storage storage = {};
  auto* const address = reinterpret_cast<sockaddr*>(&storage);
  socklen_t size = sizeof(storage);
  char host[NI_MAXHOST] = {};
  return getsockname(file, address, &size) == 0 &&
         getnameinfo(address, size, host, sizeof(host), nullptr, 0, NI_NUMERICHOST) == 0 &&
         IsLoopbackAddress(host);
}

bool IsExposed(const ListenSocket& socket) {
  return socket.is_tcp() && !std::ranges::all_of(socket.files(), IsBoundToLoopback);
}

}  // namespace holdfast::server
