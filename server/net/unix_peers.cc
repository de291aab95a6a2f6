// SPDX-License-Identifier: Apache-2.0
#include "server/net/unix_peers.h"

#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/process/log.h"

namespace holdfast::server {
namespace {

// The connection that this thread is giving to gRPC.
struct HandOver {
  int file = -1;
  uint64_t serial = 0;
  bool is_named = false;
};
thread_local HandOver g_hand_over;

std::string PathOfPeer(int file, uint64_t serial) { return absl::StrCat(file, "-", serial); }

std::vector<uint32_t> SupplementaryGroupsOf(int file) {
  socklen_t bytes = 0;
  getsockopt(file, SOL_SOCKET, SO_PEERGROUPS, nullptr, &bytes);  // fails, and sets the size
  std::vector<uint32_t> groups(bytes / sizeof(uint32_t));
  if (groups.empty() || getsockopt(file, SOL_SOCKET, SO_PEERGROUPS, groups.data(), &bytes) != 0)
    return {};
  return groups;
}

}  // namespace

std::optional<UnixPeer> UnixPeerOf(int file) {
  ucred process = {};
  socklen_t bytes = sizeof(process);
  if (getsockopt(file, SOL_SOCKET, SO_PEERCRED, &process, &bytes) != 0) return std::nullopt;
  UnixPeer peer{process.uid, process.pid, SupplementaryGroupsOf(file)};
  peer.groups.insert(peer.groups.begin(), process.gid);
  return peer;
}

bool UnixPeers::Add(int file, const FileId& listener, absl::FunctionRef<void()> hand_over) {
  std::optional<UnixPeer> peer = UnixPeerOf(file);
  if (!peer.has_value()) return false;
  std::unique_lock<std::mutex> lock(mutex_);
  by_file_.insert_or_assign(
      file, Accepted{++last_serial_, *std::move(peer),
                     AcceptedSocket{KnownSocket(file), /*is_tcp=*/false, listener}});
  g_hand_over = {file, last_serial_};
  lock.unlock();
  hand_over();
  if (!std::exchange(g_hand_over, {}).is_named) {
    static std::once_flag warned;
    std::call_once(warned, [] {
      LogWarn("Unix socket peers are anonymous: this release of gRPC cannot identify them safely");
    });
    lock.lock();
    by_file_.erase(file);
  }
  return true;
}

std::optional<UnixPeers::Accepted> UnixPeers::Find(absl::string_view peer) const {
  int file = 0;
  if (!absl::ConsumePrefix(&peer, "unix:") ||
      !absl::SimpleAtoi(peer.substr(0, peer.find('-')), &file)) {
    return std::nullopt;
  }
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = by_file_.find(file);
  if (found == by_file_.end() || peer != PathOfPeer(file, found->second.serial)) {
    return std::nullopt;
  }
  return found->second;
}

}  // namespace holdfast::server

// Also hides the address that the client bound its socket to, with which it could pose as another.
extern "C" int getpeername(int file, sockaddr* address, socklen_t* size) noexcept {
  auto& hand_over = holdfast::server::g_hand_over;
  if (file < 0 || file != hand_over.file) {
    return static_cast<int>(syscall(SYS_getpeername, file, address, size));
  }
  sockaddr_un name = {};
  name.sun_family = AF_UNIX;
  holdfast::server::PathOfPeer(file, hand_over.serial)
      .copy(name.sun_path, sizeof name.sun_path - 1);
  std::memcpy(address, &name, std::min<size_t>(*size, sizeof name));
  *size = sizeof name;
  hand_over.is_named = true;
  return 0;
}
