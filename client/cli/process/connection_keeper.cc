// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/connection_keeper.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"

namespace holdfast::cli {
namespace {

// The socket at which `hold` listens, or a connection to it, whose caller waits for its close.
bool IsNamedUnixSocket(int fd) {
  sockaddr_storage address = {};
  socklen_t size = sizeof address;
  return getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0 &&
         address.ss_family == AF_UNIX && size > sizeof address.ss_family;
}

// A socket that this process inherited has no close-on-exec flag.
bool IsOwnConnection(int fd) {
  int type = 0;
  socklen_t size = sizeof type;
  return getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &size) == 0 && type == SOCK_STREAM &&
         fcntl(fd, F_GETFD) == FD_CLOEXEC && !IsNamedUnixSocket(fd);
}

// gRPC does not expose its sockets, and can close one at any time.
std::vector<int> DuplicateConnections() {
  std::vector<int> fds;
  std::error_code error;
  for (std::filesystem::directory_iterator it("/proc/self/fd", error), end; it != end;
       it.increment(error)) {
    int fd = -1;
    if (absl::SimpleAtoi(it->path().filename().string(), &fd) && IsOwnConnection(fd)) {
      fds.push_back(fd);
    }
  }
  for (int& fd : fds) fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
  std::erase(fds, -1);
  return fds;
}

bool SendDescriptors(int socket, const std::vector<int>& fds) {
  const size_t bytes = fds.size() * sizeof(int);
  std::vector<char> control(CMSG_SPACE(bytes));
  char byte = 0;
  iovec data = {.iov_base = &byte, .iov_len = 1};
  msghdr message = {};
  message.msg_iov = &data;
  message.msg_iovlen = 1;
  message.msg_control = control.data();
  message.msg_controllen = control.size();
  cmsghdr header = {};
  header.cmsg_len = CMSG_LEN(bytes);
  header.cmsg_level = SOL_SOCKET;
  header.cmsg_type = SCM_RIGHTS;
  std::memcpy(control.data(), &header, sizeof header);
  std::memcpy(&control[CMSG_LEN(0)], fds.data(), bytes);
  return sendmsg(socket, &message, MSG_NOSIGNAL) == 1;
}

}  // namespace

ConnectionKeeper::ConnectionKeeper() {
  socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair_.data());
}

ConnectionKeeper::~ConnectionKeeper() {
  for (const int fd : pair_) close(fd);
}

void ConnectionKeeper::KeepCurrent() {
  const std::lock_guard lock(mutex_);
  const std::vector<int> fds = DuplicateConnections();
  if (!fds.empty() && SendDescriptors(pair_[0], fds) && std::exchange(has_message_, true)) {
    char byte = 0;
    recv(pair_[1], &byte, 1, 0);  // without a control buffer, this closes the earlier descriptors
  }
  for (const int fd : fds) close(fd);
}

}  // namespace holdfast::cli
