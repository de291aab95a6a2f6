// SPDX-License-Identifier: Apache-2.0
#include "server/net/local_process.h"

#include <linux/tcp.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include <fstream>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/process/open_files.h"

// Older kernel headers lack them. The numbers are the same on amd64 and arm64.
#ifndef SO_PEERPIDFD
#define SO_PEERPIDFD 77
#endif
#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434  // NOLINT(readability-identifier-naming): the C library's name
#endif

namespace holdfast::server {
namespace {

// TCP_INFO counts in kernel ticks, which are at most this long.
constexpr absl::Duration kKernelTick = absl::Milliseconds(10);

FileId IdOfFile(const char* path) {
  struct stat file = {};
  return stat(path, &file) == 0 ? FileId{file.st_dev, file.st_ino} : FileId{};
}

bool RunsOnThisKernel(const ProcessClaim& claim) {
  static const std::string own = [] {
    std::string id;
    std::ifstream("/proc/sys/kernel/random/boot_id") >> id;
    return id;
  }();
  return !own.empty() && claim.boot_id == own;
}

bool SharesPidNamespace(const ProcessClaim& claim) {
  static const uint64_t own = IdOfFile("/proc/self/ns/pid").inode;
  return own != 0 && claim.pid_namespace == own;
}

int OpenPidfd(pid_t pid) { return static_cast<int>(syscall(SYS_pidfd_open, pid, 0)); }

struct TcpEndpoint {
  std::string host;
  std::string port;
};

// `get_name` is getsockname or getpeername. Empty after an error.
TcpEndpoint EndpointOf(int socket, int (*get_name)(int, sockaddr*, socklen_t*)) {
  sockaddr_storage storage = {};
  auto* const address = reinterpret_cast<sockaddr*>(&storage);
  socklen_t size = sizeof(storage);
  char host[NI_MAXHOST] = {};
  char port[NI_MAXSERV] = {};
  if (get_name(socket, address, &size) != 0 ||
      getnameinfo(address, size, host, sizeof(host), port, sizeof(port),
                  NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
    return {};
  }
  return {host, port};
}

int PidfdOverTcp(int socket, const ProcessClaim& claim) {
  const TcpEndpoint own = EndpointOf(socket, getsockname);
  const std::string peer = EndpointOf(socket, getpeername).host;
  const bool on_this_host =
      peer == own.host || absl::StartsWith(peer, "127.") || absl::StartsWith(peer, "::ffff:127.");
  const bool direct =
      on_this_host && own.port == absl::StrCat(claim.port) && SharesPidNamespace(claim);
  return direct ? OpenPidfd(static_cast<pid_t>(claim.pid)) : -1;
}

int PidfdOverUnixSocket(int socket, const FileId& listener, const ProcessClaim& claim) {
  ucred peer = {};
  socklen_t size = sizeof(peer);
  if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) return -1;
  const bool direct = SharesPidNamespace(claim)
                          ? peer.pid != 0 && peer.pid == static_cast<pid_t>(claim.pid)
                          : listener.inode != 0 && claim.socket_file == listener;
  if (!direct) return -1;
  int pidfd = -1;
  size = sizeof(pidfd);
  return getsockopt(socket, SOL_SOCKET, SO_PEERPIDFD, &pidfd, &size) == 0 ? pidfd
                                                                          : OpenPidfd(peer.pid);
}

// A firewall can reset one end of a TCP connection without the other end noticing. A stopped
// process still acknowledges keepalive probes, and a reset socket does not.
bool AcknowledgedWithin(int socket, absl::Duration period) {
  const int one = 1;
  setsockopt(socket, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof(one));
  setsockopt(socket, IPPROTO_TCP, TCP_KEEPIDLE, &one, sizeof(one));
  tcp_info info = {};
  socklen_t size = sizeof(info);
  return getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
         absl::Milliseconds(info.tcpi_last_ack_recv) + kKernelTick <= period;
}

}  // namespace

FileId SocketFileOf(int listener) {
  sockaddr_un address = {};
  socklen_t size = sizeof(address) - 1;  // keeps the path terminated
  const bool named = getsockname(listener, reinterpret_cast<sockaddr*>(&address), &size) == 0;
  return named && address.sun_family == AF_UNIX ? IdOfFile(address.sun_path) : FileId{};
}

std::shared_ptr<const LocalProcess> LocalProcess::Find(const AcceptedSocket& connection,
                                                       const ProcessClaim& claim) {
  if (!RunsOnThisKernel(claim)) return nullptr;
  int pidfd = -1;
  const bool found = connection.socket.IfThere([&](int socket) {
    pidfd = connection.is_tcp ? PidfdOverTcp(socket, claim)
                              : PidfdOverUnixSocket(socket, connection.listener_file, claim);
    return pidfd >= 0;
  });
  if (!found) return nullptr;
  std::shared_ptr<const LocalProcess> process(new LocalProcess(connection, claim, pidfd));
  return pidfd < FilesForConnections() ? process : nullptr;
}

LocalProcess::LocalProcess(const AcceptedSocket& connection, ProcessClaim claim, int pidfd)
    : connection_(connection), claim_(std::move(claim)), pidfd_(pidfd) {}

LocalProcess::~LocalProcess() { close(pidfd_); }

bool LocalProcess::HasExited() const {
  pollfd process = {pidfd_, POLLIN, 0};
  return poll(&process, 1, 0) == 1 && (process.revents & POLLIN) != 0;
}

bool LocalProcess::WasConnectedWithin(absl::Duration period) const {
  return connection_.socket.IfThere([&](int socket) {
    if (connection_.is_tcp && !AcknowledgedWithin(socket, period)) return false;
    pollfd state = {socket, POLLIN | POLLRDHUP, 0};
    return poll(&state, 1, 0) == 0;
  });
}

}  // namespace holdfast::server
