// SPDX-License-Identifier: Apache-2.0
//
// The protocols of sd_notify(3), sd_watchdog_enabled(3) and sd_listen_fds(3), which systemd keeps
// stable for programs that cannot rely on libsystemd being installed.
#include "server/process/systemd.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <cstring>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/base/clock_monotonic.h"

namespace holdfast::server {
namespace {

constexpr int kFirstHandedOver = 3;

// 0 if it is not set or not a number.
int64_t NumberInVariable(const char* name) {
  const char* const text = std::getenv(name);
  int64_t number = 0;
  return text != nullptr && absl::SimpleAtoi(text, &number) ? number : 0;
}

void NotifyServiceManager(absl::string_view state) {
  const char* const path = std::getenv("NOTIFY_SOCKET");
  if (path == nullptr || (path[0] != '/' && path[0] != '@')) return;
  sockaddr_un address = {};
  const size_t length = std::strlen(path);
  if (length >= sizeof address.sun_path) return;
  address.sun_family = AF_UNIX;
  std::memcpy(address.sun_path, path, length);
  if (path[0] == '@') address.sun_path[0] = '\0';  // an abstract socket

  const int file = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (file < 0) return;
  TEMP_FAILURE_RETRY(sendto(file, state.data(), state.size(), MSG_NOSIGNAL,
                            reinterpret_cast<const sockaddr*>(&address),
                            static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + length)));
  close(file);
}

}  // namespace

void TellReady() { NotifyServiceManager("READY=1"); }
void TellStopping() { NotifyServiceManager("STOPPING=1"); }
void TellAlive() { NotifyServiceManager("WATCHDOG=1"); }

void TellReloading() {
  NotifyServiceManager(absl::StrCat("RELOADING=1\nMONOTONIC_USEC=", MonotonicMicros()));
}

absl::Duration AliveWithin() {
  const bool is_ours =
      std::getenv("WATCHDOG_PID") == nullptr || NumberInVariable("WATCHDOG_PID") == getpid();
  const int64_t micros = NumberInVariable("WATCHDOG_USEC");
  return is_ours && micros > 0 ? absl::Microseconds(micros) : absl::InfiniteDuration();
}

std::vector<int> SocketsHandedOver() {
  if (NumberInVariable("LISTEN_PID") != getpid()) return {};
  std::vector<int> files;
  int file = kFirstHandedOver;
  for (int64_t left = NumberInVariable("LISTEN_FDS"); left > 0; --left) {
    if (fcntl(file, F_SETFD, FD_CLOEXEC) != 0) return {};
    files.push_back(file++);
  }
  return files;
}

}  // namespace holdfast::server
