// SPDX-License-Identifier: Apache-2.0
#include "server/process/signals.h"

#include <pthread.h>
#include <signal.h>

#include <cstdlib>

namespace holdfast::server {
namespace {

// Ends the thread's wait; nothing else sends it to the daemon.
constexpr int kEndWaiting = SIGUSR2;

sigset_t Watched() {
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, SIGTERM);
  sigaddset(&set, SIGINT);
  sigaddset(&set, SIGHUP);
  sigaddset(&set, kEndWaiting);
  return set;
}

}  // namespace

SignalThread::SignalThread(std::function<void(int)> on_stop, std::function<void()> on_reload)
    : on_stop_(std::move(on_stop)), on_reload_(std::move(on_reload)) {
  signal(SIGPIPE, SIG_IGN);
  const sigset_t set = Watched();
  pthread_sigmask(SIG_BLOCK, &set, nullptr);
  thread_ = std::thread([this] { Wait(); });
}

SignalThread::~SignalThread() {
  pthread_kill(thread_.native_handle(), kEndWaiting);
  thread_.join();
}

void SignalThread::Wait() {
  const sigset_t set = Watched();
  bool asked_before = false;
  for (;;) {
    siginfo_t info = {};
    const int signal = sigwaitinfo(&set, &info);
    if (signal < 0) continue;  // EINTR: the process was stopped and goes on
    if (signal == kEndWaiting) return;
    if (signal == SIGHUP && info.si_code != SI_KERNEL) {
      on_reload_();
    } else if (!asked_before) {
      asked_before = true;
      on_stop_(signal);
    } else if (signal != SIGHUP) {  // of which the system may send several
      std::_Exit(128 + signal);
    }
  }
}

}  // namespace holdfast::server
