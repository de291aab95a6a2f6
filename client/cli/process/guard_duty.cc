// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/guard_duty.h"

#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>

namespace holdfast::cli {
namespace {

// The deadline may have been set earlier by a command line that was stopped right after it.
constexpr absl::Duration kLookEvery = absl::Milliseconds(200);
// How long a killed process may take before the guard looks after its orders again.
constexpr absl::Duration kGuardTimeout = absl::Milliseconds(200);

int EndsOfChildren() {
  sigset_t child;
  sigemptyset(&child);
  sigaddset(&child, SIGCHLD);
  return signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK);
}

}  // namespace

GuardDuty::GuardDuty(const Child& command, bool kills, GuardDeadline* deadline, int orders_fd,
                     int news_fd)
    : command_(command),
      kills_(kills),
      deadline_(deadline),
      orders_fd_(orders_fd),
      news_fd_(news_fd),
      ends_fd_(EndsOfChildren()) {}

void GuardDuty::Do() {
  setpgid(0, 0);  // what is meant for the others does not reach it
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  for (;;) {
    Wait();
    TellEnds(ReapChildren(watched_));
    if (has_order_) TakeOrder();
    if (KillAt() <= clock_.Now()) KillAll(clock_.Now() + kGuardTimeout);
  }
}

void GuardDuty::Wait() {
  timer_.Arm(std::min(KillAt(), clock_.Now() + kLookEvery));
  pollfd fds[] = {{.fd = orders_fd_, .events = POLLIN, .revents = 0},
                  {.fd = ends_fd_, .events = POLLIN, .revents = 0},
                  {.fd = timer_.timer_fd(), .events = POLLIN, .revents = 0}};
  poll(fds, 3, -1);
  has_order_ = fds[0].revents != 0;
  signalfd_siginfo info;
  while (read(ends_fd_, &info, sizeof info) > 0) {
  }
}

void GuardDuty::TakeOrder() {
  auto order = GuardOrder::kLook;
  if (read(orders_fd_, &order, 1) != 1) EndAlone();
  switch (order) {
    case GuardOrder::kRun:
    case GuardOrder::kRunWithTerminal:
      return Run(order == GuardOrder::kRunWithTerminal);
    case GuardOrder::kLook:
      return;
    case GuardOrder::kDismissed:
      _exit(0);
  }
}

void GuardDuty::Run(bool lend_terminal) {
  int error = 0;
  watched_ = Watched();
  watched_.pid = command_.Start(lend_terminal, &error);
  if (watched_.pid == 0) return Tell(Guard::News::Kind::kCannotRun, error);
  told_end_ = told_none_left_ = false;
  Tell(Guard::News::Kind::kStarted, watched_.pid);
}

void GuardDuty::KillAll(BootTime limit) {
  const bool gone = EndDescendants(limit, clock_, watched_);
  TellEnds(!gone);
  if (gone) deadline_->kill_at_ns = BootTime::Infinite().nanos();
}

void GuardDuty::EndAlone() {
  // The connection closes with this process, and the lock is freed then.
  if (kills_ && !KillAt().is_infinite()) EndDescendants(KillAt(), clock_, watched_);
  _exit(0);
}

void GuardDuty::TellEnds(bool any_left) {
  if (watched_.stopped) Tell(Guard::News::Kind::kStopped);
  watched_.stopped = false;
  if (watched_.ended && !told_end_) Tell(Guard::News::Kind::kEnded, watched_.status);
  told_end_ = told_end_ || watched_.ended;
  if (!any_left && !told_none_left_) Tell(Guard::News::Kind::kNoneLeft);
  told_none_left_ = told_none_left_ || !any_left;
}

void GuardDuty::Tell(Guard::News::Kind kind, int value) const {
  const Guard::News news{.kind = kind, .value = value};
  [[maybe_unused]] const ssize_t written = write(news_fd_, &news, sizeof news);
}

}  // namespace holdfast::cli
