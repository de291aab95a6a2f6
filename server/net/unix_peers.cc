// SPDX-License-Identifier: Apache-2.0
#include "server/net/unix_peers.h"

#include <sys/socket.h>

#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"

namespace holdfast::server {
namespace {

std::vector<uint32_t> SupplementaryGroupsOf(int file) {
  socklen_t bytes = 0;
  getsockopt(file, SOL_SOCKET, SO_PEERGROUPS, nullptr, &bytes);  // fails, and sets the size
  std::vector<uint32_t> groups(bytes / sizeof(uint32_t));
  if (groups.empty() || getsockopt(file, SOL_SOCKET, SO_PEERGROUPS, groups.data(), &bytes) != 0)
    return {};
  return groups;
}

}  // namespace

bool UnixPeers::Add(int file) {
  ucred process = {};
  socklen_t bytes = sizeof(process);
  if (getsockopt(file, SOL_SOCKET, SO_PEERCRED, &process, &bytes) != 0) return false;
  UnixPeer peer{process.uid, process.pid, SupplementaryGroupsOf(file)};
  peer.groups.insert(peer.groups.begin(), process.gid);
  const std::lock_guard<std::mutex> lock(mutex_);
  by_file_[file] = {++last_serial_, std::move(peer)};
  return true;
}

std::optional<UnixPeers::Accepted> UnixPeers::Find(absl::string_view peer) const {
  int file = 0;
  if (!absl::ConsumePrefix(&peer, "fd:") || !absl::SimpleAtoi(peer, &file)) return std::nullopt;
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = by_file_.find(file);
  if (found == by_file_.end()) return std::nullopt;
  return found->second;
}

}  // namespace holdfast::server
