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
namespace {

// How long the processes that a killed guard left behind may take to end.
constexpr absl::Duration kTakeOverTimeout = absl::Seconds(1);

}  // namespace

absl::StatusOr<Guard> Guard::Start(ChildOptions command) {
  const bool kills = command.dies_with_parent;
  const Child child(std::move(command));  // the guard's copy of this memory keeps it
  void* const page = mmap(nullptr, sizeof(GuardDeadline), PROT_READ | PROT_WRITE,
                          MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (page == MAP_FAILED)
    return absl::ErrnoToStatus(errno, "cannot share memory with the guard process");
  auto* const deadline = new (page) GuardDeadline;
  int orders[2];
  int news[2];
  int gate[2];
  if (pipe2(orders, O_CLOEXEC) != 0 || pipe2(news, O_CLOEXEC) != 0 || pipe2(gate, O_CLOEXEC) != 0) {
    return absl::ErrnoToStatus(errno, "cannot create a pipe");
  }
  const pid_t pid = fork();
  if (pid < 0) return absl::ErrnoToStatus(errno, "cannot start the guard process");
  if (pid == 0) {
    for (const int fd : {orders[1], news[0], gate[1]}) close(fd);
    GuardDuty(kills, deadline, orders[0], news[1]).Do(child, gate[0]);
  }
  for (const int fd : {orders[0], news[1], gate[0]}) close(fd);
  Guard guard({.deadline = deadline,
               .kills = kills,
               .orders_fd = orders[1],
               .news_fd = news[0],
               .gate_fd = gate[1],
               .pid = pid});
  guard.AwaitNews();
  return guard;
}

Guard::Guard(Guard&& other) noexcept : s_(std::exchange(other.s_, {})) {}

Guard::~Guard() {
  if (s_.deadline == nullptr) return;
  Order({.kind = GuardOrder::Kind::kDismissed});
  for (const int fd : {s_.orders_fd, s_.news_fd, s_.gate_fd}) close(fd);
  waitpid(s_.pid, nullptr, 0);
  munmap(s_.deadline, sizeof(GuardDeadline));
}

void Guard::Order(const GuardOrder& order) {
  if (s_.was_killed) return;
  kill(s_.pid, SIGCONT);  // somebody may have stopped it
  [[maybe_unused]] const ssize_t written = write(s_.orders_fd, &order, sizeof order);
}

void Guard::OpenGate(bool run) {
  [[maybe_unused]] const ssize_t written = write(s_.gate_fd, "r", run ? 1 : 0);
  close(std::exchange(s_.gate_fd, -1));
}

void Guard::Signal(pid_t pid, int signal) { Order({GuardOrder::Kind::kSignal, pid, signal}); }

void Guard::SetDeadline(BootTime kill_at) { s_.deadline->kill_at_ns = kill_at.nanos(); }

void Guard::Kill(BootTime now) {
  SetDeadline(now);
  Order({.kind = GuardOrder::Kind::kLook});
}

void Guard::Update() {
  pollfd fd = {.fd = s_.news_fd, .events = POLLIN, .revents = 0};
  while (!s_.none_left && poll(&fd, 1, 0) > 0) AwaitNews();
}

void Guard::AwaitNews() {
  GuardNews news;
  if (TEMP_FAILURE_RETRY(read(s_.news_fd, &news, sizeof news)) <= 0) return TakeOver();
  switch (news.kind) {
    case GuardNews::Kind::kForked:
      s_.command = news.value;
      break;
    case GuardNews::Kind::kCannotRun:
      s_.exec_error = news.value;
      break;
    case GuardNews::Kind::kDeadline:
      s_.reached_deadline = true;
      break;
    case GuardNews::Kind::kEnded:
      s_.status = news.value;
      break;
    case GuardNews::Kind::kNoneLeft:
      s_.none_left = true;
      break;
  }
}

void Guard::TakeOver() {
  waitpid(s_.pid, nullptr, 0);  // after this, its children are this process's
  Watched command{.pid = s_.command, .ended = s_.status.has_value(), .status = SIGKILL};
  if (s_.kills) {
    const MachineClock clock;
    EndDescendants(clock.Now() + kTakeOverTimeout, clock, command);
  } else if (command.pid != 0 && !command.ended) {
    waitpid(command.pid, &command.status, 0);
  }
  s_.status = s_.status.value_or(command.status);
  s_.none_left = s_.was_killed = true;
}

}  // namespace holdfast::cli
