// SPDX-License-Identifier: Apache-2.0
#include "client/lib/host_resolver.h"

#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <condition_variable>
#include <map>
#include <mutex>
#include <random>
#include <thread>
#include <utility>

namespace holdfast::client {
namespace {

// The other addresses of a client wait meanwhile.
constexpr std::chrono::milliseconds kLookupWait(100);
constexpr std::chrono::seconds kFirstResultWait(1);
constexpr size_t kMaxAddresses = 64;

std::string HostOf(const std::string& address) { return address.substr(0, address.rfind(':')); }

// Sorted, because name servers rotate their responses.
std::vector<std::string> LookUp(const std::string& host) {
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (getaddrinfo(host.c_str(), nullptr, &hints, &found) != 0) return {};
  std::vector<std::string> ips;
  for (const addrinfo* each = found; each != nullptr && ips.size() < kMaxAddresses;
       each = each->ai_next) {
    std::array<char, NI_MAXHOST> text = {};
    if (getnameinfo(each->ai_addr, each->ai_addrlen, text.data(), text.size(), nullptr, 0,
                    NI_NUMERICHOST) == 0) {
      ips.emplace_back(text.data());
    }
  }
  freeaddrinfo(found);
  std::ranges::sort(ips);
  ips.erase(std::unique(ips.begin(), ips.end()), ips.end());
  return ips;
}

}  // namespace

struct HostResolver::State {
  struct Host {
    std::vector<std::string> ips;
    bool looking = false;
    size_t offset = std::random_device()();  // spreads the clients of a failed daemon
  };

  std::mutex mutex;
  std::condition_variable looked_up;  // awaited by Rotated and Count
  std::map<std::string, Host> hosts;  // guarded by mutex
};

HostResolver::HostResolver() : state_(std::make_shared<State>()) {}

std::vector<std::string> HostResolver::Rotated(const std::string& address, size_t round) const {
  const std::string name = HostOf(address);
  std::unique_lock lock(state_->mutex);
  State::Host& host = state_->hosts[name];
  if (!std::exchange(host.looking, true)) {
    // getaddrinfo has no timeout and cannot be cancelled.
    std::thread([state = state_, name] {
      std::vector<std::string> ips = LookUp(name);
      const std::lock_guard storing(state->mutex);
      State::Host& result = state->hosts[name];
      if (!ips.empty()) result.ips = std::move(ips);
      result.looking = false;
      state->looked_up.notify_all();
    }).detach();
    state_->looked_up.wait_for(lock, kLookupWait, [&] { return !host.looking; });
  }
  std::vector<std::string> ips = host.ips;
  if (ips.empty()) return ips;
  const auto first = static_cast<std::ptrdiff_t>((host.offset + round) % ips.size());
  std::rotate(ips.begin(), ips.begin() + first, ips.end());
  return ips;
}

size_t HostResolver::Count(const std::string& address) const {
  Rotated(address, 0);  // starts a lookup
  std::unique_lock lock(state_->mutex);
  const State::Host& host = state_->hosts[HostOf(address)];
  state_->looked_up.wait_for(lock, kFirstResultWait,
                             [&] { return !host.looking || !host.ips.empty(); });
  return host.ips.size();
}

}  // namespace holdfast::client
