// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/guard.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <new>
#include <utility>

#include "client/cli/process/guard_duty.h"

namespace holdfast::cli {

absl::StatusOr<Guard> Guard::Start(ChildOptions command, bool kills) {
  const Child child(std::move(command));  // the guard's copy of this memory keeps it
  void* const page = mmap(nullptr, sizeof(GuardDeadline), PROT_READ | PROT_WRITE,
                          MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (page == MAP_FAILED)
    return absl::ErrnoToStatus(errno, "cannot share memory with the guard process");
  auto* const deadline = new (page) GuardDeadline;
  int orders[2];
  int news[2];
  if (pipe2(orders, O_CLOEXEC) != 0 || pipe2(news, O_CLOEXEC) != 0) {
    return absl::ErrnoToStatus(errno, "cannot create a pipe");
  }
  const pid_t pid = fork();
  if (pid < 0) return absl::ErrnoToStatus(errno, "cannot start the guard process");
  if (pid == 0) {
    close(orders[1]);
    close(news[0]);
    GuardDuty(child, kills, deadline, orders[0], news[1]).Do();
  }
  close(orders[0]);
  close(news[1]);
  setpgid(pid, pid);
  return Guard(deadline, orders[1], news[0], pid);
}

Guard::Guard(GuardDeadline* deadline, int orders_fd, int news_fd, pid_t pid)
    : deadline_(deadline), orders_fd_(orders_fd), news_fd_(news_fd), pid_(pid) {}

Guard::Guard(Guard&& other) noexcept
    : deadline_(std::exchange(other.deadline_, nullptr)),
      orders_fd_(other.orders_fd_),
      news_fd_(other.news_fd_),
      pid_(other.pid_) {}

Guard::~Guard() {
  if (deadline_ == nullptr) return;
  Order(GuardOrder::kDismissed);
  close(orders_fd_);
  close(news_fd_);
  waitpid(pid_, nullptr, 0);
  munmap(deadline_, sizeof(GuardDeadline));
}

void Guard::Order(GuardOrder order) {
  [[maybe_unused]] const ssize_t written = write(orders_fd_, &order, 1);
}

void Guard::Run(bool lend_terminal) {
  Order(lend_terminal ? GuardOrder::kRunWithTerminal : GuardOrder::kRun);
}

void Guard::SetDeadline(BootTime kill_at) { deadline_->kill_at_ns = kill_at.nanos(); }

void Guard::Kill(BootTime now) {
  SetDeadline(now);
  kill(pid_, SIGCONT);  // somebody may have stopped it
  Order(GuardOrder::kLook);
}

std::optional<Guard::News> Guard::Take() {
  pollfd fd = {.fd = news_fd_, .events = POLLIN, .revents = 0};
  if (poll(&fd, 1, 0) <= 0) return std::nullopt;
  return Await();
}

Guard::News Guard::Await() {
  News news;
  ssize_t got = 0;
  do {
    got = read(news_fd_, &news, sizeof news);
  } while (got < 0 && errno == EINTR);
  return got == static_cast<ssize_t>(sizeof news) ? news : News();
}

}  // namespace holdfast::cli
