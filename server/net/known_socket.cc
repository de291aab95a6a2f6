// SPDX-License-Identifier: Apache-2.0
#include "server/net/known_socket.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

namespace holdfast::server {
namespace {

// 0: it is no socket.
uint64_t CookieOf(int file) {
  uint64_t cookie = 0;
  socklen_t size = sizeof(cookie);
  return getsockopt(file, SOL_SOCKET, SO_COOKIE, &cookie, &size) == 0 ? cookie : 0;
}

}  // namespace

KnownSocket::KnownSocket(int file) : file_(file), cookie_(CookieOf(file)) {}

bool KnownSocket::IsOpen() const { return CookieOf(file_) == cookie_; }

bool KnownSocket::IfThere(const std::function<bool(int copy)>& use) const {
  const int copy = fcntl(file_, F_DUPFD_CLOEXEC, 0);
  if (copy < 0) return false;
  const bool result = cookie_ != 0 && CookieOf(copy) == cookie_ && use(copy);
  close(copy);
  return result;
}

}  // namespace holdfast::server
