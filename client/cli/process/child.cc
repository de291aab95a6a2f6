// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/child.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/process/terminal.h"

namespace holdfast::cli {
namespace {

constexpr const char* kNoPath = "/bin:/usr/bin";  // where exec looks then

std::vector<char*> Pointers(const std::vector<std::string>& strings) {
  std::vector<char*> pointers;
  pointers.reserve(strings.size() + 1);
  for (const std::string& text : strings) pointers.push_back(const_cast<char*>(text.c_str()));
  pointers.push_back(nullptr);
  return pointers;
}

}  // namespace

Child::Child(ChildOptions options)
    : options_(std::move(options)),
      argv_(Pointers(options_.command)),
      envp_(Pointers(options_.environment)) {}

pid_t Child::Start(bool lend_terminal, int* error) const {
  int ends[2];
  const pid_t parent = getpid();
  if (pipe2(ends, O_CLOEXEC) != 0) {
    *error = errno;
    return 0;
  }
  const pid_t pid = fork();
  if (pid < 0) {
    *error = errno;
    close(ends[0]);
    close(ends[1]);
    return 0;
  }
  if (pid == 0) Become(parent, lend_terminal, ends[1]);
  // Both sides do it, so that neither has to wait for the other.
  setpgid(pid, pid);
  close(ends[1]);
  ssize_t got = 0;
  do {
    got = read(ends[0], error, sizeof *error);
  } while (got < 0 && errno == EINTR);
  close(ends[0]);
  if (got != static_cast<ssize_t>(sizeof *error)) return pid;
  waitpid(pid, nullptr, 0);
  return 0;
}

void Child::Become(pid_t parent, bool lend_terminal, int error_fd) const {
  setpgid(0, 0);
  if (options_.dies_with_parent) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) _exit(kExitCannotRun);  // it died before the call above
  }
  if (lend_terminal) LendTerminal(getpid());
  signal(SIGPIPE, SIG_DFL);
  pthread_sigmask(SIG_SETMASK, &options_.signal_mask, nullptr);
  execvpe(argv_[0], argv_.data(), envp_.data());
  const int error = errno;
  [[maybe_unused]] const ssize_t written = write(error_fd, &error, sizeof error);
  _exit(error == ENOENT ? kExitNotFound : kExitCannotRun);
}

int WhyNotThere(const std::string& program) {
  const char* const path = getenv("PATH");
  std::vector<std::string> places = {program};
  if (!absl::StrContains(program, '/')) {
    places.clear();
    for (const absl::string_view folder : absl::StrSplit(path == nullptr ? kNoPath : path, ':')) {
      places.push_back(absl::StrCat(folder.empty() ? "." : folder, "/", program));
    }
  }
  int why = ENOENT;
  for (const std::string& place : places) {
    if (access(place.c_str(), X_OK) == 0) return 0;
    if (errno != ENOENT && errno != ENOTDIR) why = EACCES;
  }
  return why;
}

int ExitCodeOf(int status) {
  return WIFSIGNALED(status) ? kExitSignalBase + WTERMSIG(status) : WEXITSTATUS(status);
}

}  // namespace holdfast::cli
