// SPDX-License-Identifier: Apache-2.0
#include "server/admin/http_connections.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

namespace holdfast::server {
namespace {

constexpr absl::Duration kLingerTime = absl::Seconds(1);
constexpr size_t kMaxLingering = 16;

}  // namespace

HttpConnections::HttpConnections() : sweeps_(Countdown::kTickInterval, [this] { EndOverdue(); }) {}

HttpConnections::~HttpConnections() {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (const auto& [copy, until] : std::exchange(lingering_, {})) close(copy);
}

bool HttpConnections::Add(int file, std::string host) {
  const std::lock_guard<std::mutex> lock(mutex_);
  entries_.erase(file);
  if (!MakeRoom(&host, kMaxConnectionsPerHost) || !MakeRoom(nullptr, kMaxConnections)) return false;
  entries_.emplace(file, Entry{KnownSocket(file), std::move(host), clock_.Now(),
                               Countdown(kFirstRequestTimeout)});
  sweeps_.Resume();
  return true;
}

void HttpConnections::Remove(int file) {
  const std::lock_guard<std::mutex> lock(mutex_);
  entries_.erase(file);
}

void HttpConnections::SetTimeout(int file, absl::Duration timeout) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = entries_.find(file);
  if (found == entries_.end()) return;
  Entry& entry = found->second;
  entry.since = clock_.Now();
  entry.timeout = Countdown(timeout);
}

void HttpConnections::Linger(int file) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (lingering_.size() == kMaxLingering) return;
  const int copy = fcntl(file, F_DUPFD_CLOEXEC, 0);
  if (copy >= 0) lingering_.emplace_back(copy, clock_.Now() + kLingerTime);
  sweeps_.Resume();
}

bool HttpConnections::MakeRoom(const std::string* host, size_t limit) {
  size_t count = 0;
  auto slowest = entries_.end();
  for (auto it = entries_.begin(); it != entries_.end(); ++it) {
    const Entry& entry = it->second;
    if (host != nullptr && entry.host != *host) continue;
    ++count;
    if (entry.timeout.is_infinite()) continue;
    if (slowest == entries_.end() || entry.since < slowest->second.since) slowest = it;
  }
  if (count < limit) return true;
  if (slowest == entries_.end()) return false;
  ShutDown(slowest);
  return true;
}

HttpConnections::Entries::iterator HttpConnections::ShutDown(Entries::iterator entry) {
  entry->second.socket.IfThere([](int copy) { return shutdown(copy, SHUT_RDWR) == 0; });
  return entries_.erase(entry);
}

void HttpConnections::EndOverdue() {
  const BootTime now = clock_.Now();
  const std::lock_guard<std::mutex> lock(mutex_);
  for (auto it = entries_.begin(); it != entries_.end();) {
    it = it->second.timeout.Tick() ? ShutDown(it) : std::next(it);
  }
  for (; !lingering_.empty() && lingering_.front().second <= now; lingering_.pop_front()) {
    close(lingering_.front().first);
  }
  if (entries_.empty() && lingering_.empty()) sweeps_.Suspend();
}

}  // namespace holdfast::server
