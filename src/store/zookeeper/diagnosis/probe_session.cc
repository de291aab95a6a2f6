// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/diagnosis/probe_session.h"

#include <poll.h>
#include <zookeeper/zookeeper.h>

#include <functional>
#include <memory>
#include <optional>

#include "absl/strings/str_cat.h"
#include "src/store/zookeeper/paths.h"

namespace holdfast::zookeeper {
namespace {

constexpr int kProbeSessionMillis = 6000;
constexpr int kProbePollMillis = 50;

struct NodeRead {
  std::optional<int> code;
  int64_t modified_ms = 0;
};

void OnNodeRead(int code, const char* /*value*/, int /*size*/, const Stat* stat, const void* data) {
  auto* const read = static_cast<NodeRead*>(const_cast<void*>(data));
  read->code = code;
  if (code == ZOK) read->modified_ms = stat->mtime;
}

// Drives the single-threaded client until `done`, a failure or the timeout.
bool DriveUntil(zhandle_t* handle, const ProbeTimer& timer, const std::function<bool()>& done) {
  const BootTime deadline = timer.Now() + timer.Timeout();
  while (!done() && timer.Now() < deadline) {
    int interest = 0;
    pollfd socket = {};
    timeval unused = {};
    if (zookeeper_interest(handle, &socket.fd, &interest, &unused) != ZOK) break;
    if ((interest & ZOOKEEPER_READ) != 0) socket.events |= POLLIN;
    if ((interest & ZOOKEEPER_WRITE) != 0) socket.events |= POLLOUT;
    poll(&socket, 1, kProbePollMillis);
    const int readable = (socket.revents & ~POLLOUT) != 0 ? ZOOKEEPER_READ : 0;
    const int writable = (socket.revents & POLLOUT) != 0 ? ZOOKEEPER_WRITE : 0;
    const int code = zookeeper_process(handle, readable | writable);
    if (code != ZOK && code != ZNOTHING) break;
  }
  return done();
}

}  // namespace

absl::StatusOr<absl::Duration> ReadClockNode(const ZooKeeperUrl& url, const ServerAddress& server,
                                             const ProbeTimer& timer) {
  const absl::StatusOr<std::string> login = url.Login();
  if (!login.ok()) return login.status();
  NodeRead read;  // outlives the handle, whose end completes a pending request
  const std::unique_ptr<zhandle_t, decltype(&zookeeper_close)> session(
      zookeeper_init(server.ToString().c_str(), nullptr, kProbeSessionMillis, nullptr, nullptr,
                     ZOO_NO_LOG_CLIENTENV),
      zookeeper_close);
  zhandle_t* const handle = session.get();
  if (handle == nullptr ||
      !DriveUntil(handle, timer, [&] { return zoo_state(handle) == ZOO_CONNECTED_STATE; })) {
    return absl::UnavailableError("no session could be opened");
  }
  if (!login->empty()) {
    zoo_add_auth(handle, "digest", login->data(), static_cast<int>(login->size()), nullptr,
                 nullptr);
  }
  const std::string path = Paths(url.root).Clock();
  zoo_aget(handle, path.c_str(), 0, OnNodeRead, &read);
  DriveUntil(handle, timer, [&] { return read.code.has_value(); });
  switch (const int code = read.code.value_or(ZOPERATIONTIMEOUT)) {
    case ZOK:
      return absl::Milliseconds(read.modified_ms - timer.UnixMillis());
    case ZNOAUTH:
    case ZAUTHFAILED:
      return absl::PermissionDeniedError(absl::StrCat("the user may not read ", path));
    case ZNONODE:
      return absl::NotFoundError(absl::StrCat("no daemon has created ", path));
    default:
      return absl::UnavailableError(zerror(code));
  }
}

}  // namespace holdfast::zookeeper
