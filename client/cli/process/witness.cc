// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/witness.h"

#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "client/cli/process/self.h"

namespace holdfast::cli {
namespace {

// `timeout` and systemd signal the main process first, and then the others.
constexpr absl::Duration kSameSignalWithin = absl::Milliseconds(250);
constexpr int kMaxQuestionsPerSignal = 16;

struct Sighting {
  int signal = 0;
  pid_t sender = -1;
  BootTime at;
};

bool Arrives(const Sighting& asked) {
  const sigset_t only = SignalSetOf(asked.signal);
  for (;;) {
    const absl::Duration left = asked.at + kSameSignalWithin - MachineClock().Now();
    const timespec timeout = absl::ToTimespec(std::max(left, absl::ZeroDuration()));
    siginfo_t info = {};
    if (sigtimedwait(&only, &info, &timeout) < 0) {
      if (errno != EINTR) return false;
    } else if (info.si_pid == asked.sender) {
      return true;
    }
  }
}

[[noreturn]] void AnswerQuestions(int fd) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  BecomeHelper("hf-witness");
  std::array<Sighting, NSIG> latest;
  for (Sighting asked; recv(fd, &asked, sizeof asked, 0) > 0;) {
    Sighting& seen = latest[asked.signal];
    if (Arrives(asked)) seen = {asked.signal, asked.sender, MachineClock().Now()};
    const bool reached = seen.sender == asked.sender && asked.at < seen.at + kSameSignalWithin;
    send(fd, &reached, sizeof reached, MSG_NOSIGNAL);
  }
  _exit(0);
}

}  // namespace

Witness::Witness() {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) return;
  pid_ = fork();
  close(ends[pid_ == 0 ? 0 : 1]);
  if (pid_ == 0) AnswerQuestions(ends[1]);
  fd_ = ends[0];
}

Witness::~Witness() {
  if (pid_ > 0 && waitpid(pid_, nullptr, WNOHANG) == 0) {
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
  }
  close(fd_);
}

void Witness::Ask(const ReceivedSignal& signal, BootTime now) {
  if (std::ranges::count(asked_, signal.number) >= kMaxQuestionsPerSignal) return;
  asked_.push_back(signal.number);
  const Sighting asked{signal.number, signal.sender, now};
  // It may have been stopped with the group, and this process continued alone.
  if (send(fd_, &asked, sizeof asked, MSG_NOSIGNAL | MSG_DONTWAIT) > 0) kill(pid_, SIGCONT);
}

std::optional<Witness::Verdict> Witness::Take() {
  bool reached = false;
  const ssize_t got = recv(fd_, &reached, sizeof reached, MSG_DONTWAIT);
  if (got < 0 && errno == EAGAIN) return std::nullopt;
  if (got <= 0) close(std::exchange(fd_, -1));
  if (asked_.empty()) return std::nullopt;
  const Verdict verdict{asked_.front(), reached};
  asked_.pop_front();
  return verdict;
}

}  // namespace holdfast::cli
