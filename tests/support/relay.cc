// SPDX-License-Identifier: Apache-2.0
#include "tests/support/relay.h"

#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <utility>

namespace holdfast::testing {
namespace {

// Closes the socket and sets it to -1 if its peer has closed.
std::string ReadAvailable(int* fd) {
  std::string bytes;
  std::array<char, 4096> chunk{};
  while (*fd >= 0) {
    const ssize_t size = recv(*fd, chunk.data(), chunk.size(), MSG_DONTWAIT);
    if (size < 0 && errno == EAGAIN) break;
    if (size <= 0) close(std::exchange(*fd, -1));
    if (size > 0) bytes.append(chunk.data(), static_cast<size_t>(size));
  }
  return bytes;
}

// The next read notices a failure.
void SendBytes(int fd, const std::string& bytes) {
  if (!bytes.empty()) send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
}

}  // namespace

Relay::Relay(const Endpoint& address, Endpoint target)
    : listener_(BindTo(address)), target_(std::move(target)) {
  EXPECT_EQ(listen(listener_, SOMAXCONN), 0);
  thread_ = std::jthread([this](const std::stop_token& stop) { Run(stop); });
}

void Relay::HoldBack() {
  const std::lock_guard lock(mutex_);
  for (Link& link : links_) link.holding = true;
}

void Relay::Throttle(bool on) {
  const std::lock_guard lock(mutex_);
  for (Link& link : links_) link.throttled = on;
}

size_t Relay::held() {
  const std::lock_guard lock(mutex_);
  Pump();
  size_t bytes = 0;
  for (const Link& link : links_) bytes += link.held.size();
  return bytes;
}

size_t Relay::Deliver(size_t most) {
  const std::lock_guard lock(mutex_);
  Pump();
  size_t bytes = 0;
  for (Link& link : links_) {
    const std::string late = std::exchange(link.held, "").substr(0, most);
    SendBytes(link.server, late);
    bytes += late.size();
  }
  return bytes;
}

bool Relay::HasForwarded(const std::string& text) {
  const std::lock_guard lock(mutex_);
  return forwarded_.find(text) != std::string::npos;
}

void Relay::Run(const std::stop_token& stop) {
  std::vector<pollfd> fds = {{listener_, POLLIN, 0}};
  while (!stop.stop_requested()) {
    poll(fds.data(), fds.size(), 20);
    const std::lock_guard lock(mutex_);
    if (std::exchange(fds[0].revents, 0) != 0) {
      links_.push_back({accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC), ConnectTo(target_)});
    }
    Pump();
    Trickle();
    fds.resize(1);
    for (const Link& link : links_) {
      fds.push_back({link.client, POLLIN, 0});
      if (!frozen_) fds.push_back({link.server, POLLIN, 0});
    }
  }
  close(listener_);
  for (const Link& link : links_) {
    close(link.client);
    close(link.server);
  }
}

void Relay::Pump() {
  for (Link& link : links_) {
    const std::string requests = ReadAvailable(&link.client);
    const std::string responses = frozen_ ? "" : ReadAvailable(&link.server);
    (link.holding ? link.held : forwarded_) += requests;
    if (!link.holding) {
      SendBytes(link.server, requests);
      link.backlog += responses;
      if (!link.throttled) SendBytes(link.client, std::exchange(link.backlog, ""));
      if (link.client < 0) close(std::exchange(link.server, -1));
    }
    if (link.server < 0) close(link.client);
  }
  std::erase_if(links_, [](const Link& link) { return link.server < 0; });
}

void Relay::Trickle() {
  constexpr size_t kPieceBytes = 64;
  const BootTime now = MachineClock().Now();
  if (now < next_piece_) return;
  next_piece_ = now + absl::Milliseconds(20);
  for (Link& link : links_) {
    SendBytes(link.client, link.backlog.substr(0, kPieceBytes));
    link.backlog.erase(0, kPieceBytes);
  }
}

}  // namespace holdfast::testing
