// SPDX-License-Identifier: Apache-2.0
#include "server/net/local_process.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <linux/tcp.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>
#include <fstream>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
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
// They are read on the event loop, at a few microseconds each.
constexpr int kMaxFilesSearched = 10'000;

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

// Fills in one end of a socket's id. Returns the address family, or AF_UNSPEC after an error.
uint8_t ReadEnd(int socket, int (*get_name)(int, sockaddr*, socklen_t*), uint32_t* host,
                uint16_t* port) {
  sockaddr_storage address = {};
  socklen_t size = sizeof(address);
  if (get_name(socket, reinterpret_cast<sockaddr*>(&address), &size) != 0) return AF_UNSPEC;
  if (address.ss_family == AF_INET) {
    const auto& v4 = reinterpret_cast<const sockaddr_in&>(address);
    *host = v4.sin_addr.s_addr;
    *port = v4.sin_port;
    return AF_INET;
  }
  const auto& v6 = reinterpret_cast<const sockaddr_in6&>(address);
  std::memcpy(host, &v6.sin6_addr, sizeof(v6.sin6_addr));
  *port = v6.sin6_port;
  return AF_INET6;
}

// The inode of the socket at the other end of a local TCP connection; 0 if it cannot be found.
uint32_t PeerInodeOf(int connection) {
  struct {
    nlmsghdr header;
    inet_diag_req_v2 body;
  } request = {};
  request.header = {sizeof(request), SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, 0, 0};
  inet_diag_sockid& id = request.body.id;
  request.body.sdiag_protocol = IPPROTO_TCP;
  request.body.sdiag_family = ReadEnd(connection, getpeername, id.idiag_src, &id.idiag_sport);
  ReadEnd(connection, getsockname, id.idiag_dst, &id.idiag_dport);
  id.idiag_cookie[0] = id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
  struct {
    nlmsghdr header;
    inet_diag_msg body;
  } response = {};
  const int kernel =
      socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG);
  if (kernel < 0) return 0;
  if (send(kernel, &request, sizeof(request), 0) > 0) recv(kernel, &response, sizeof(response), 0);
  close(kernel);
  return response.header.nlmsg_type == SOCK_DIAG_BY_FAMILY ? response.body.idiag_inode : 0;
}

bool HasSocket(uint32_t pid, uint32_t inode) {
  namespace fs = std::filesystem;
  const std::string wanted = absl::StrCat("socket:[", inode, "]");
  std::error_code error;
  fs::directory_iterator file(absl::StrCat("/proc/", pid, "/fd"), error);
  for (int left = kMaxFilesSearched; left > 0 && !error && file != fs::directory_iterator();
       --left) {
    if (fs::read_symlink(file->path(), error) == wanted) return true;
    file.increment(error);
  }
  return false;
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

uint32_t LocalPortOf(const AcceptedSocket& connection) {
  uint32_t port = 0;
  const bool found = connection.is_tcp && connection.socket.IfThere([&port](int socket) {
    return absl::SimpleAtoi(EndpointOf(socket, getsockname).port, &port);
  });
  return found ? port : 0;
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
    // A tunnel can drop the client's side and keep ours.
    std::call_once(checked_for_tunnel_, [&] {
      is_the_peer_ = connection_.is_tcp ? HasSocket(claim_.pid, PeerInodeOf(socket))
                                        : claim_.socket_file == connection_.listener_file;
    });
    if (!is_the_peer_) return false;
    if (connection_.is_tcp && !AcknowledgedWithin(socket, period)) return false;
    pollfd state = {socket, POLLIN | POLLRDHUP, 0};
    return poll(&state, 1, 0) == 0;
  });
}

}  // namespace holdfast::server
