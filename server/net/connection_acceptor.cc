// SPDX-License-Identifier: Apache-2.0
#include "server/net/connection_acceptor.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/process/log.h"

namespace holdfast::server {
namespace {

constexpr int kPauseMs = 100;
constexpr int kConnectionsPerTurn = 64;  // of one listener, before the next
// A line of the log for so many, for who is refused may come back at once.
constexpr uint64_t kRefusedPerLine = 10'000;

}  // namespace

ConnectionAcceptor::ConnectionAcceptor(std::vector<int> listeners, int max_file,
                                       Handler on_connection)
    : listeners_(std::move(listeners)),
      max_file_(max_file),
      on_connection_(std::move(on_connection)),
      stop_(eventfd(0, EFD_CLOEXEC)),
      thread_([this] { Run(); }) {}

ConnectionAcceptor::~ConnectionAcceptor() {
  eventfd_write(stop_, 1);
  thread_.join();
  close(stop_);
}

void ConnectionAcceptor::Run() {
  std::vector<pollfd> files = {{stop_, POLLIN, 0}};
  for (const int listener : listeners_) files.push_back({listener, POLLIN, 0});
  for (;;) {
    poll(files.data(), files.size(), -1);
    if (files[0].revents != 0) return;
    bool paused = false;
    for (size_t i = 1; i < files.size(); ++i) {
      if (files[i].revents != 0 && !AcceptAll(files[i].fd)) paused = true;
    }
    if (paused) poll(files.data(), 1, kPauseMs);
  }
}

bool ConnectionAcceptor::AcceptAll(int listener) {
  for (int i = 0; i < kConnectionsPerTurn; ++i) {
    const int connection = accept4(listener, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (connection >= max_file_) {
      Refuse(connection);
    } else if (connection >= 0) {
      on_connection_(listener, connection);
    } else if (errno == EAGAIN) {
      break;
    } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
      LogWarn("cannot accept connections", {{"error", std::strerror(errno)}});
      return false;
    }
    // Else that connection is gone before it was accepted, and the next may be fine.
  }
  return true;
}

void ConnectionAcceptor::Refuse(int connection) {
  close(connection);
  if (refused_++ % kRefusedPerLine == 0) {
    LogWarn(
        "new connections are refused because the limit on open files is reached (ulimit -n, "
        "LimitNOFILE=)",
        {{"refused", absl::StrCat(refused_)}});
  }
}

}  // namespace holdfast::server
