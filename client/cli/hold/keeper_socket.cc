// SPDX-License-Identifier: Apache-2.0
#include "client/cli/hold/keeper_socket.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <random>

#include "absl/strings/str_cat.h"
#include "src/base/clock.h"

namespace holdfast::cli {
namespace {

constexpr int kSocketType = SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK;

template <typename Call>
bool WithAddress(const std::string& name, Call call) {
  sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = {}};
  name.copy(address.sun_path + 1, sizeof address.sun_path - 1);
  return call(reinterpret_cast<const sockaddr*>(&address), socklen_t{sizeof address}) == 0;
}

}  // namespace

absl::StatusOr<KeeperSocket> KeeperSocket::Listen() {
  std::random_device random;
  KeeperSocket listener(socket(AF_UNIX, kSocketType, 0),
                        absl::StrCat("holdfast-hold-", random(), "-", random(), "-", random()));
  const auto take = [&](const sockaddr* to, socklen_t size) {
    return bind(listener.fd_, to, size);
  };
  if (!WithAddress(listener.name_, take) || listen(listener.fd_, SOMAXCONN) != 0) {
    return absl::ErrnoToStatus(errno, "cannot create the background process's socket");
  }
  return listener;
}

absl::StatusOr<KeeperSocket> KeeperSocket::Connect(const std::string& name) {
  KeeperSocket caller(socket(AF_UNIX, kSocketType, 0));
  const auto call = [&](const sockaddr* to, socklen_t size) {
    return connect(caller.fd_, to, size);
  };
  if (name.empty() || !WithAddress(name, call) || !caller.HasOwnUser()) {
    return absl::UnavailableError("cannot reach the background process");
  }
  return caller;
}

KeeperSocket::~KeeperSocket() { close(fd_); }

absl::StatusOr<KeeperSocket> KeeperSocket::Accept() const {
  for (;;) {
    KeeperSocket caller(accept4(fd_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
    if (caller.fd_ < 0) return absl::UnavailableError("nobody is connecting");
    if (caller.HasOwnUser()) return caller;
  }
}

bool KeeperSocket::Send(const std::string& text) const {
  return send(fd_, text.data(), text.size(), MSG_NOSIGNAL) == std::ssize(text);
}

absl::StatusOr<std::string> KeeperSocket::Receive(absl::Duration timeout) const {
  const MachineClock clock;
  const BootTime limit = clock.Now() + timeout;
  std::string text;
  for (std::array<char, 4096> buffer{};;) {
    pollfd readable = {.fd = fd_, .events = POLLIN, .revents = 0};
    const int64_t left = std::max<int64_t>(absl::ToInt64Milliseconds(limit - clock.Now()), 0);
    if (poll(&readable, 1, static_cast<int>(left)) == 0) {
      return absl::DeadlineExceededError("the background process does not respond");
    }
    const ssize_t size = read(fd_, buffer.data(), buffer.size());
    if (size <= 0) return text;
    text.append(buffer.data(), size);
  }
}

bool KeeperSocket::HasOwnUser() const {
  ucred peer = {};
  socklen_t size = sizeof peer;
  return getsockopt(fd_, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && peer.uid == geteuid();
}

}  // namespace holdfast::cli
