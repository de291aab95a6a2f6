// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/diagnosis/four_letter_word.h"

#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <memory>
#include <system_error>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace holdfast::zookeeper {
namespace {

constexpr size_t kMaxResponseBytes = size_t{256} << 10;

absl::Status SocketFailure() {
  const bool timed_out = errno == EAGAIN || errno == EINPROGRESS;
  return absl::UnavailableError(timed_out ? "the server does not respond"
                                          : std::generic_category().message(errno));
}

absl::StatusOr<std::string> Exchange(int fd, const addrinfo& address, const std::string& word,
                                     const ProbeTimer& timer) {
  const absl::Duration limit = timer.Timeout();
  if (limit == absl::ZeroDuration()) return absl::UnavailableError("timed out");
  const timeval timeout = absl::ToTimeval(limit);
  if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) != 0 ||
      setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) != 0 ||
      connect(fd, address.ai_addr, address.ai_addrlen) != 0 ||
      send(fd, word.data(), word.size(), MSG_NOSIGNAL) < 0) {
    return SocketFailure();
  }
  std::string response;
  std::array<char, 4096> buffer{};
  while (response.size() < kMaxResponseBytes && !timer.expired()) {
    const ssize_t size = recv(fd, buffer.data(), buffer.size(), 0);
    if (size < 0 && response.empty()) return SocketFailure();
    if (size <= 0) break;
    response.append(buffer.data(), static_cast<size_t>(size));
  }
  return response;
}

}  // namespace

absl::StatusOr<std::string> SendFourLetterWord(const ServerAddress& server, const std::string& word,
                                               const ProbeTimer& timer) {
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  const std::string port = absl::StrCat(server.port);
  if (const int error = getaddrinfo(server.host.c_str(), port.c_str(), &hints, &found)) {
    return absl::UnavailableError(gai_strerror(error));
  }
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> addresses(found, freeaddrinfo);
  absl::StatusOr<std::string> response;
  for (const addrinfo* next = found; next != nullptr && !response.ok(); next = next->ai_next) {
    const int fd = socket(next->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    response = fd < 0 ? SocketFailure() : Exchange(fd, *next, word, timer);
    if (fd >= 0) close(fd);
  }
  if (response.ok() && absl::StrContains(*response, "not in the whitelist")) {
    return absl::PermissionDeniedError(absl::StrCat("`", word, "` is not permitted"));
  }
  return response;
}

}  // namespace holdfast::zookeeper
