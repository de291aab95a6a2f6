// SPDX-License-Identifier: Apache-2.0
#include "server/net/client_socket.h"

#include <arpa/inet.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "server/process/log.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kPause = absl::Milliseconds(50);
// Each costs less than a microsecond.
constexpr size_t kLooksPerPause = 1000;

// What a client sends besides its requests: word that it has read, a byte for so many, and pings
// and health checks, so many bytes a look.
constexpr uint64_t kSentPerByte = 256;
// Some clients add a ping to it, and say it of each message, however short.
constexpr uint64_t kAboutSegment = 64;
constexpr uint64_t kSmallTalk = 64;
// TLS puts up to 29 bytes around each of these frames, of which the longest has 17.
constexpr uint64_t kEncryptedFactor = 3;
// And with each request: its headers, and the frames that it comes in.
constexpr size_t kAroundRequest = 256;
constexpr size_t kRequestPerByte = 64;

// "127.0.0.1:7000", "[::1]:7000"; empty: not over TCP.
std::string PeerOf(int file) {
  sockaddr_storage address = {};
  socklen_t size = sizeof(address);
  if (getpeername(file, reinterpret_cast<sockaddr*>(&address), &size) != 0) return "";
  char host[INET6_ADDRSTRLEN] = {};
  if (address.ss_family == AF_INET) {
    const auto& v4 = reinterpret_cast<const sockaddr_in&>(address);
    inet_ntop(AF_INET, &v4.sin_addr, host, sizeof(host));
    return absl::StrCat(host, ":", ntohs(v4.sin_port));
  }
  if (address.ss_family != AF_INET6) return "";
  const auto& v6 = reinterpret_cast<const sockaddr_in6&>(address);
  if (IN6_IS_ADDR_V4MAPPED(&v6.sin6_addr)) {
    inet_ntop(AF_INET, &v6.sin6_addr.s6_addr[12], host, sizeof(host));
    return absl::StrCat(host, ":", ntohs(v6.sin6_port));
  }
  inet_ntop(AF_INET6, &v6.sin6_addr, host, sizeof(host));
  return absl::StrCat("[", host, "]:", ntohs(v6.sin6_port));
}

}  // namespace

std::shared_ptr<ClientSocket> ClientSocket::Of(int file, bool encrypted) {
  std::string peer = PeerOf(file);
  if (peer.empty()) return nullptr;
  return std::shared_ptr<ClientSocket>(new ClientSocket(file, std::move(peer), encrypted));
}

ClientSocket::ClientSocket(int file, std::string peer, bool encrypted)
    : socket_(file), peer_(std::move(peer)), small_talk_factor_(encrypted ? kEncryptedFactor : 1) {}

void ClientSocket::NoteRequest(size_t bytes) {
  taken_.fetch_add(bytes + bytes / kRequestPerByte + kAroundRequest, std::memory_order_relaxed);
}

bool ClientSocket::Shut() const {
  // Resets it. After a shutdown a client could keep it open that does not read: gRPC may have
  // stopped reading, too.
  sockaddr nobody = {};
  nobody.sa_family = AF_UNSPEC;
  return socket_.IfThere(
      [&nobody](int file) { return connect(file, &nobody, sizeof(nobody)) == 0; });
}

ClientSocket::Seen ClientSocket::Look(const CancelBounds& bounds, double seconds) {
  tcp_info info = {};
  socklen_t size = sizeof(info);
  if (getsockopt(socket_.file(), IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return {};
  const uint64_t received = info.tcpi_bytes_received;
  int unread = 0;
  if (ioctl(socket_.file(), FIONREAD, &unread) != 0) return {};
  const uint64_t read = received - std::min(received, static_cast<uint64_t>(unread));
  const bool is_left = unread > 0 && read == read_;
  unread_seconds_ = is_left ? unread_seconds_ + seconds : 0;
  read_ = read;
  const uint64_t sent = std::max<uint64_t>(info.tcpi_bytes_acked, sent_) - sent_;
  const uint32_t segments = info.tcpi_data_segs_out - segments_;  // the counter may begin anew
  const uint64_t taken = taken_.load(std::memory_order_relaxed) - counted_;
  const uint64_t cancelled = cancelled_.exchange(0, std::memory_order_relaxed);
  sent_ += sent;
  segments_ = info.tcpi_data_segs_out;
  counted_ += taken;
  // Nothing is saved up: who was good for long may not do more harm for it.
  const uint64_t of_reading = sent / kSentPerByte + segments * kAboutSegment * small_talk_factor_;
  accounted_ =
      std::min(received, accounted_ + taken + of_reading + kSmallTalk * small_talk_factor_);
  if (sent + taken > 0) served_at_ = received;
  const double may_be = static_cast<double>(bounds.per_second) * seconds;
  cancels_ = std::max(cancels_ + static_cast<double>(cancelled) - may_be, 0.0);
  return {.unfinished_bytes = received - accounted_,
          .unanswered_bytes = received - std::min(received, served_at_),
          .unread_seconds = unread_seconds_,
          .cancels_too_many = cancels_ > static_cast<double>(bounds.at_once)};
}

ClientSockets::ClientSockets(const CancelBounds& cancels)
    : cancels_(cancels), looks_(kPause, [this] { LookAtSome(); }) {}

void ClientSockets::Add(int file, bool encrypted) {
  std::shared_ptr<ClientSocket> socket = ClientSocket::Of(file, encrypted);
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto at = static_cast<size_t>(file);
  if (at >= by_file_.size()) by_file_.resize(at + 1);
  // Whoever had the number is gone.
  if (by_file_[at] != nullptr) {
    const auto gone = by_peer_.find(by_file_[at]->peer());
    if (gone != by_peer_.end() && gone->second == file) by_peer_.erase(gone);
  }
  if (socket != nullptr) by_peer_[socket->peer()] = file;
  by_file_[at] = std::move(socket);
  looks_.Resume();
}

std::shared_ptr<ClientSocket> ClientSockets::Find(absl::string_view peer) {
  if (!absl::ConsumePrefix(&peer, "ipv4:") && !absl::ConsumePrefix(&peer, "ipv6:")) return nullptr;
  const std::string plain = absl::StrReplaceAll(peer, {{"%5B", "["}, {"%5D", "]"}});
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = by_peer_.find(plain);
  return found == by_peer_.end() ? nullptr : by_file_[static_cast<size_t>(found->second)];
}

std::string ClientSockets::WhatIsWrongWith(ClientSocket& socket) const {
  const size_t pauses = by_file_.size() / kLooksPerPause + 1;  // from one look to the next
  const double seconds = absl::ToDoubleSeconds(kPause) * static_cast<double>(pauses);
  const ClientSocket::Seen seen = socket.Look(cancels_, seconds);
  if (seen.unfinished_bytes > kMaxUnfinishedBytes) {
    return absl::StrCat("it sent ", seen.unfinished_bytes, " bytes of incomplete requests");
  }
  if (seen.unanswered_bytes > kMaxUnansweredBytes) {
    return absl::StrCat("it sent ", seen.unanswered_bytes, " bytes that contain no request");
  }
  if (seen.unread_seconds > kMaxUnreadSeconds) {
    return "it does not read the responses on its streams";
  }
  if (!seen.cancels_too_many) return "";
  return absl::StrCat("it cancels more than ", cancels_.per_second,
                      " calls a second, the limit of --max-cancels-per-second");
}

void ClientSockets::LookAtSome() {
  const std::lock_guard<std::mutex> lock(mutex_);
  const size_t looks = std::min(by_file_.size(), kLooksPerPause);
  for (size_t i = 0; i < looks; ++i) {
    next_ = (next_ + 1) % by_file_.size();
    std::shared_ptr<ClientSocket>& socket = by_file_[next_];
    if (socket == nullptr) continue;
    if (socket->socket().IsOpen()) {
      const std::string wrong = WhatIsWrongWith(*socket);
      if (wrong.empty()) continue;
      if (socket->Shut()) {
        LogWarn(absl::StrCat("a connection was closed: ", wrong), {{"peer", socket->peer()}});
      }
    }
    const auto known = by_peer_.find(socket->peer());
    if (known != by_peer_.end() && known->second == static_cast<int>(next_)) by_peer_.erase(known);
    socket = nullptr;
  }
  if (std::ranges::all_of(by_file_, [](const auto& one) { return one == nullptr; }))
    looks_.Suspend();
}

}  // namespace holdfast::server
