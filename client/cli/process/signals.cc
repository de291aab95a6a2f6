// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/signals.h"

#include <sys/signalfd.h>
#include <unistd.h>

#include "client/cli/common/exit_codes.h"

namespace holdfast::cli {

sigset_t SignalSetOf(int signal) {
  sigset_t only;
  sigemptyset(&only);
  sigaddset(&only, signal);
  return only;
}

Signals::Signals() {
  sigemptyset(&ignored_);
  for (int signal = 1; signal < NSIG; ++signal) {
    struct sigaction action = {};
    sigaction(signal, nullptr, &action);
    if (action.sa_handler == SIG_IGN) sigaddset(&ignored_, signal);
  }
  signal(SIGCHLD, SIG_DFL);  // while it is ignored, exit codes are discarded
  sigset_t taken;
  sigemptyset(&taken);
  for (const int signal : {SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2}) {
    sigaddset(&taken, signal);
  }
  sigset_t blocked = taken;
  sigaddset(&blocked, SIGCHLD);
  sigaddset(&blocked, SIGPIPE);
  if (sigismember(&ignored_, SIGTSTP) == 0) sigaddset(&blocked, SIGTSTP);
  pthread_sigmask(SIG_BLOCK, &blocked, &original_mask_);
  fd_ = signalfd(-1, &taken, SFD_CLOEXEC | SFD_NONBLOCK);
  const sigset_t suspend = SignalSetOf(SIGTSTP);
  suspend_fd_ = signalfd(-1, &suspend, SFD_CLOEXEC | SFD_NONBLOCK);
}

Signals::~Signals() {
  close(fd_);
  close(suspend_fd_);
}

std::optional<ReceivedSignal> Signals::Take() {
  signalfd_siginfo info{};
  if (read(fd_, &info, sizeof info) != static_cast<ssize_t>(sizeof info)) return std::nullopt;
  const auto number = static_cast<int>(info.ssi_signo);
  return ReceivedSignal{.number = number,
                        .sender = static_cast<pid_t>(info.ssi_pid),
                        .from_terminal = info.ssi_code == SI_KERNEL,
                        .ignored = sigismember(&ignored_, number) == 1};
}

void Signals::Suspend() {
  const sigset_t only = SignalSetOf(SIGTSTP);
  pthread_sigmask(SIG_UNBLOCK, &only, nullptr);
  pthread_sigmask(SIG_BLOCK, &only, nullptr);
}

void Signals::Restore() const {
  for (const int number : {SIGCHLD, SIGPIPE}) {
    signal(number, sigismember(&ignored_, number) == 1 ? SIG_IGN : SIG_DFL);
  }
  pthread_sigmask(SIG_SETMASK, &original_mask_, nullptr);
}

void IgnoreSignals(std::initializer_list<int> signals) {
  for (const int number : signals) signal(number, SIG_IGN);
}

void DieOf(int signal) {
  ::signal(signal, SIG_DFL);
  const sigset_t only = SignalSetOf(signal);
  raise(signal);
  pthread_sigmask(SIG_UNBLOCK, &only, nullptr);
  _exit(kExitSignalBase + signal);
}

}  // namespace holdfast::cli
