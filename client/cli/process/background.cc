// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/background.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <vector>

#include "absl/strings/numbers.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/process/child.h"

namespace holdfast::cli {
namespace {

std::vector<int> InheritedDescriptors() {
  std::vector<int> fds = {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO};
  std::error_code error;
  for (std::filesystem::directory_iterator it("/proc/self/fd", error), end; it != end;
       it.increment(error)) {
    if (int fd = -1; absl::SimpleAtoi(it->path().filename().string(), &fd)) fds.push_back(fd);
  }
  std::erase_if(fds, [](int fd) { return fcntl(fd, F_GETFD) < 0; });  // the listing's own
  return fds;
}

}  // namespace

absl::StatusOr<int> RunDetachable(const std::function<int(const Detach&)>& body) {
  const std::vector<int> inherited = InheritedDescriptors();
  int detached[2];
  if (pipe2(detached, O_CLOEXEC) != 0) return absl::ErrnoToStatus(errno, "cannot create a pipe");
  signal(SIGCHLD, SIG_DFL);
  const pid_t parent = getpid();
  const pid_t pid = fork();
  if (pid < 0) return absl::ErrnoToStatus(errno, "cannot start the background process");
  close(detached[pid == 0 ? 0 : 1]);
  char byte = 0;
  if (pid == 0) {
    // Not KILL, so that the body can undo what it has begun.
    signal(SIGUSR2, SIG_DFL);
    prctl(PR_SET_PDEATHSIG, SIGUSR2);
    if (getppid() != parent) _exit(kExitUnavailable);
    signal(SIGPIPE, SIG_IGN);  // a reader such as `head -1` must not end it unnoticed
    _exit(body([&](const std::function<void()>& last_step) {
      setsid();
      const int null = open("/dev/null", O_RDWR | O_CLOEXEC);
      for (const int fd : inherited) dup2(null, fd);
      prctl(PR_SET_PDEATHSIG, 0);
      last_step();
      if (write(detached[1], &byte, 1) != 1) _exit(kExitUnavailable);
    }));
  }
  int status = 0;
  if (read(detached[0], &byte, 1) != 1) waitpid(pid, &status, 0);
  close(detached[0]);
  return ExitCodeOf(status);
}

}  // namespace holdfast::cli
