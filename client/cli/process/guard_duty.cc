// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/guard_duty.h"

#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include "client/cli/process/self.h"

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

GuardDuty::GuardDuty(bool kills, GuardDeadline* deadline, int orders_fd, int news_fd)
    : kills_(kills),
      deadline_(deadline),
      orders_fd_(orders_fd),
      news_fd_(news_fd),
      ends_fd_(EndsOfChildren()) {}

void GuardDuty::Do(const Child& command, int gate_fd) {
  BecomeHelper("hf-guard");
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  Fork(command, gate_fd);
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
  GuardOrder order;
  if (read(orders_fd_, &order, sizeof order) <= 0) EndAlone();
  if (order.kind == GuardOrder::Kind::kDismissed) _exit(0);
  if (order.kind == GuardOrder::Kind::kSignal && order.pid > 0) kill(order.pid, order.signal);
}

void GuardDuty::Fork(const Child& command, int gate_fd) {
  const pid_t self = getpid();
  watched_.pid = fork();
  if (watched_.pid <= 0) {
    Tell(GuardNews::Kind::kCannotRun, watched_.pid < 0 ? errno : command.Exec(self, gate_fd));
    _exit(1);
  }
  close(gate_fd);
  setsid();
  Tell(GuardNews::Kind::kForked, watched_.pid);
}

void GuardDuty::KillAll(BootTime limit) {
  if (!told_deadline_) Tell(GuardNews::Kind::kDeadline);
  told_deadline_ = true;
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
  if (watched_.ended && !told_end_) Tell(GuardNews::Kind::kEnded, watched_.status);
  told_end_ = told_end_ || watched_.ended;
  if (!any_left && !told_none_left_) Tell(GuardNews::Kind::kNoneLeft);
  told_none_left_ = told_none_left_ || !any_left;
}

void GuardDuty::Tell(GuardNews::Kind kind, int value) const {
  const GuardNews news{.kind = kind, .value = value};
  [[maybe_unused]] const ssize_t written = write(news_fd_, &news, sizeof news);
}

}  // namespace holdfast::cli
