// SPDX-License-Identifier: Apache-2.0
#include "server/process/stdin_watch.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <thread>

#include "server/process/crash_report.h"

namespace holdfast::server {
namespace {

void ReadUntilEnd() {
  std::array<char, 512> discarded;
  for (;;) {
    // The parent may have made the pipe non-blocking.
    pollfd input = {.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
    poll(&input, 1, -1);
    const ssize_t size = read(STDIN_FILENO, discarded.data(), discarded.size());
    if (size == 0 || (size < 0 && errno != EINTR && errno != EAGAIN)) return;
  }
}

}  // namespace

void ExitOnStdinClose() {
  // The thread inherits this mask. It must leave all signals to the SignalThread.
  const sigset_t all = AllSignalsButCrashes();
  sigset_t before;
  pthread_sigmask(SIG_SETMASK, &all, &before);
  std::thread([] {
    ReadUntilEnd();
    std::_Exit(EXIT_SUCCESS);
  }).detach();
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

}  // namespace holdfast::server
