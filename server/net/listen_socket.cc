// SPDX-License-Identifier: Apache-2.0
#include "server/net/listen_socket.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstring>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/config/connection_limits.h"

namespace holdfast::server {
namespace {

constexpr absl::string_view kUnixScheme = "unix://";
// Owner and group: whoever may open the socket may take locks.
constexpr mode_t kSocketUmask = 0117;

std::string Errno(int error) { return std::strerror(error); }

// 0: somebody listens; else the error of connecting.
int TryToConnect(const sockaddr_un& address) {
  const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return errno;
  const auto closer = absl::MakeCleanup([fd] { close(fd); });
  const auto* generic = reinterpret_cast<const sockaddr*>(&address);
  if (connect(fd, generic, sizeof(address)) == 0) return 0;
  // Its line of connections is full: somebody listens.
  return errno == EAGAIN || errno == EINPROGRESS ? 0 : errno;
}

// What connections inherit, beside: answers are small and wait for nothing, and a peer that
// acknowledges nothing is given up as soon as one that answers no ping.
void SetTcpOptions(int file) {
  const int on = 1;
  const int off = 0;
  const auto patience = static_cast<unsigned>(absl::ToInt64Milliseconds(kKeepaliveTimeout));
  setsockopt(file, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  setsockopt(file, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off));
  setsockopt(file, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
  setsockopt(file, IPPROTO_TCP, TCP_USER_TIMEOUT, &patience, sizeof(patience));
}

// The socket, or the error as a negative number.
int Listen(int family, const sockaddr* address, socklen_t length) {
  const int file = socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (file < 0) return -errno;
  if (family != AF_UNIX) SetTcpOptions(file);
  if (bind(file, address, length) == 0 && listen(file, SOMAXCONN) == 0) return file;
  const int error = errno;
  close(file);
  return -error;
}

// IPv4 and IPv6 keep it in the same place.
in_port_t& PortIn(sockaddr* address) { return reinterpret_cast<sockaddr_in*>(address)->sin_port; }

in_port_t PortOf(int file) {
  sockaddr_storage bound{};
  socklen_t length = sizeof(bound);
  auto* const address = reinterpret_cast<sockaddr*>(&bound);
  return getsockname(file, address, &length) == 0 ? PortIn(address) : in_port_t{0};
}

// As --listen would have it; "unix-abstract:name" where it is no file.
std::string TextOf(const sockaddr_storage& address, socklen_t length) {
  const auto* const generic = reinterpret_cast<const sockaddr*>(&address);
  if (address.ss_family == AF_UNIX) {
    const absl::string_view path(reinterpret_cast<const sockaddr_un&>(address).sun_path,
                                 length - offsetof(sockaddr_un, sun_path));
    if (!path.empty() && path.front() == '\0')
      return absl::StrCat("unix-abstract:", path.substr(1));
    return absl::StrCat(kUnixScheme, path.substr(0, path.find('\0')));
  }
  char host[NI_MAXHOST] = {};
  char port[NI_MAXSERV] = {};
  getnameinfo(generic, length, host, sizeof(host), port, sizeof(port),
              NI_NUMERICHOST | NI_NUMERICSERV);
  return address.ss_family == AF_INET6 ? absl::StrCat("[", host, "]:", port)
                                       : absl::StrCat(host, ":", port);
}

}  // namespace

ListenSocket::ListenSocket(ListenSocket&& other) noexcept
    : files_(std::exchange(other.files_, {})),
      address_(std::move(other.address_)),
      is_tcp_(other.is_tcp_),
      path_(std::exchange(other.path_, {})) {}

ListenSocket::~ListenSocket() {
  for (const int file : files_) close(file);
  if (!path_.empty()) unlink(path_.c_str());
}

absl::StatusOr<ListenSocket> ListenSocket::Open(absl::string_view address) {
  ListenSocket made;
  absl::Status status;
  if (absl::ConsumePrefix(&address, kUnixScheme)) {
    made.address_ = absl::StrCat(kUnixScheme, address);
    status = made.OpenPath(std::string(address));
  } else {
    made.is_tcp_ = true;
    const size_t colon = address.rfind(':');
    const std::string port(address.substr(colon + 1));
    std::string host(address.substr(0, colon));
    if (host.size() > 2 && host.front() == '[') host = host.substr(1, host.size() - 2);
    // Where there is IPv6, a socket for any address of it takes IPv4 as well.
    if (host != "0.0.0.0" || !made.OpenHost("::", port).ok()) status = made.OpenHost(host, port);
    if (status.ok()) {
      made.address_ = absl::StrCat(address.substr(0, colon + 1), ntohs(PortOf(made.files_[0])));
    }
  }
  if (!status.ok()) return status;
  return made;
}

absl::StatusOr<ListenSocket> ListenSocket::HandedOver(int file) {
  sockaddr_storage bound{};
  socklen_t length = sizeof(bound);
  int listens = 0;
  socklen_t size = sizeof(listens);
  const bool is_one = getsockname(file, reinterpret_cast<sockaddr*>(&bound), &length) == 0 &&
                      getsockopt(file, SOL_SOCKET, SO_ACCEPTCONN, &listens, &size) == 0;
  if (!is_one || listens == 0) {
    return absl::UnavailableError(
        "it is not a listening stream socket; use ListenStream= with Accept=no");
  }
  ListenSocket made;
  made.files_.push_back(file);
  made.address_ = TextOf(bound, length);
  made.is_tcp_ = bound.ss_family != AF_UNIX;
  if (made.is_tcp_) SetTcpOptions(file);
  fcntl(file, F_SETFL, fcntl(file, F_GETFL) | O_NONBLOCK);
  return made;
}

absl::Status ListenSocket::OpenPath(const std::string& path) {
  absl::Status status = PrepareUnixSocket(path);
  if (!status.ok()) return status;
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, path.size());
  const mode_t before = umask(kSocketUmask);
  const int file = Listen(AF_UNIX, reinterpret_cast<const sockaddr*>(&address), sizeof(address));
  umask(before);
  if (file < 0)
    return absl::UnavailableError(absl::StrCat("cannot create the socket: ", Errno(-file)));
  files_.push_back(file);
  path_ = path;
  return absl::OkStatus();
}

absl::Status ListenSocket::OpenHost(const std::string& host, const std::string& port) {
  addrinfo hints{};
  hints.ai_flags = AI_PASSIVE;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int error = getaddrinfo(host.c_str(), port.c_str(), &hints, &found); error != 0) {
    return absl::UnavailableError(gai_strerror(error));
  }
  const auto freer = absl::MakeCleanup([found] { freeaddrinfo(found); });
  int failed = 0;
  for (const addrinfo* info = found; info != nullptr; info = info->ai_next) {
    if (!files_.empty()) PortIn(info->ai_addr) = PortOf(files_[0]);
    const int file = Listen(info->ai_family, info->ai_addr, info->ai_addrlen);
    if (file >= 0) {
      files_.push_back(file);
    } else if (file == -EADDRINUSE) {
      return absl::UnavailableError("another process is listening on this address");
    } else {
      failed = -file;  // perhaps the machine has no IPv6, say
    }
  }
  return files_.empty() ? absl::UnavailableError(Errno(failed)) : absl::OkStatus();
}

absl::Status PrepareUnixSocket(const std::string& path) {
  sockaddr_un address{};
  if (path.size() >= sizeof(address.sun_path)) {
    return absl::UnavailableError(absl::StrCat("a socket path can have at most ",
                                               sizeof(address.sun_path) - 1, " bytes, but '", path,
                                               "' has ", path.size()));
  }
  const std::string folder = path.substr(0, std::max<size_t>(path.rfind('/'), 1));
  struct stat found {};
  if (stat(folder.c_str(), &found) != 0 || !S_ISDIR(found.st_mode)) {
    return absl::UnavailableError(
        absl::StrCat("the socket's directory ", folder, " does not exist; create it first"));
  }
  if (lstat(path.c_str(), &found) != 0) {
    if (errno == ENOENT) return absl::OkStatus();
    return absl::UnavailableError(absl::StrCat(path, ": ", Errno(errno)));
  }
  if (!S_ISSOCK(found.st_mode)) {
    return absl::UnavailableError(
        absl::StrCat(path, " exists and is not a socket; it was not modified"));
  }
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, path.size());
  const int error = TryToConnect(address);
  if (error == 0) {
    return absl::UnavailableError(absl::StrCat("another process is listening on ", path));
  }
  if (error != ECONNREFUSED || unlink(path.c_str()) != 0) {
    return absl::UnavailableError(
        absl::StrCat("cannot replace the stale socket ", path, ": ", Errno(error)));
  }
  return absl::OkStatus();
}

}  // namespace holdfast::server
