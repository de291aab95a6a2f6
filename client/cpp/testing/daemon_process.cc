// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/testing/daemon_process.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#ifdef __APPLE__
#include <crt_externs.h>
#endif

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "src/base/clock.h"

namespace holdfast::client {
namespace {

absl::Status SystemError(absl::string_view action, int number) {
  return absl::FailedPreconditionError(
      absl::StrCat("cannot ", action, ": ", std::generic_category().message(number)));
}

// TMPDIR, if a socket's path under it fits sun_path and needs no escaping in an address.
std::string ShortTemporaryFolder() {
  const char* const variable = std::getenv("TMPDIR");
  const std::string path = variable == nullptr ? "" : variable;
  const bool plain = std::ranges::all_of(path, [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || absl::StrContains("_./-", c);
  });
  return plain && path.starts_with('/') && path.size() <= 60 ? path : "/tmp";
}

// Like pipe(), but the programs that this process starts do not inherit the ends.
int CloseOnExecPipe(int (&ends)[2]) {
#ifdef __APPLE__  // has no pipe2
  if (pipe(ends) != 0) return -1;
  for (const int end : ends) fcntl(end, F_SETFD, FD_CLOEXEC);
  return 0;
#else
  return pipe2(ends, O_CLOEXEC);
#endif
}

char** Environment() {
#ifdef __APPLE__  // a shared library cannot link to `environ` there
  return *_NSGetEnviron();
#else
  return environ;
#endif
}

// The environment without what would configure the daemon. It ends with a null.
std::vector<char*> DaemonEnvironment() {
  std::vector<char*> entries;
  for (char** entry = Environment(); entry != nullptr && *entry != nullptr; ++entry) {
    if (!absl::StartsWith(*entry, "HOLDFAST_") && !absl::StartsWith(*entry, "LISTEN_") &&
        !absl::StartsWith(*entry, "NOTIFY_SOCKET=")) {
      entries.push_back(*entry);
    }
  }
  entries.push_back(nullptr);
  return entries;
}

}  // namespace

DaemonProcess::DaemonProcess(std::string folder) : folder_(std::move(folder)) {}

absl::StatusOr<std::unique_ptr<DaemonProcess>> DaemonProcess::Start(
    const std::string& binary, const std::vector<std::string>& flags, absl::Duration timeout) {
  std::string folder = ShortTemporaryFolder() + "/holdfast-XXXXXX";
  if (mkdtemp(folder.data()) == nullptr) return SystemError("create a temporary folder", errno);
  std::unique_ptr<DaemonProcess> daemon(new DaemonProcess(folder));
  const std::string program = binary.empty() ? "holdfastd" : binary;
  std::vector<std::string> command = {program, "--listen=" + daemon->address(),
                                      "--store=memory:" + folder + "/state", "--no-grace",
                                      "--exit-on-stdin-close"};
  command.insert(command.end(), flags.begin(), flags.end());
  if (absl::Status status = daemon->Spawn(std::move(command)); !status.ok()) return status;
  if (const absl::Status status = daemon->AwaitServing(timeout); !status.ok()) {
    std::ifstream log(daemon->log_path());
    return absl::FailedPreconditionError(
        absl::StrCat(program, " did not start: ", status.message(), "\n",
                     std::string(std::istreambuf_iterator<char>(log), {})));
  }
  return daemon;
}

absl::Status DaemonProcess::Spawn(std::vector<std::string> command) {
  // No other child of this process may keep the daemon's input open.
  int input[2];
  int output[2];
  if (CloseOnExecPipe(input) != 0) return SystemError("create a pipe", errno);
  stdin_ = input[1];
  if (CloseOnExecPipe(output) != 0) {
    absl::Status status = SystemError("create a pipe", errno);
    close(input[0]);
    return status;
  }
  stdout_ = output[0];

  std::vector<char*> arguments(command.size() + 1, nullptr);
  std::ranges::transform(command, arguments.begin(), [](std::string& word) { return word.data(); });
  const std::string log = log_path();
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, input[0], STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&actions, output[1], STDOUT_FILENO);
  posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, log.c_str(), O_WRONLY | O_CREAT, 0600);
  pid_t pid = 0;
  const int failure = posix_spawnp(&pid, command[0].c_str(), &actions, nullptr, arguments.data(),
                                   DaemonEnvironment().data());
  posix_spawn_file_actions_destroy(&actions);
  close(input[0]);
  close(output[1]);
  if (failure != 0) {
    return absl::FailedPreconditionError(
        absl::StrCat(SystemError("run " + command[0], failure).message(),
                     "; put holdfastd in PATH, set HOLDFAST_TEST_BINARY to its path, or set "
                     "HOLDFAST_TEST_ADDRESS to a running daemon"));
  }
  pid_ = pid;
  return absl::OkStatus();
}

absl::Status DaemonProcess::AwaitServing(absl::Duration timeout) const {
  const BootTime deadline = MachineClock().Now() + timeout;
  std::string tail = "\n";  // of the output, long enough for a match across two reads
  while (!absl::StrContains(tail, "\nserving: ")) {
    tail.erase(0, tail.size() - std::min<size_t>(tail.size(), 16));
    const int64_t left_ms = absl::ToInt64Milliseconds(deadline - MachineClock().Now());
    if (left_ms <= 0) {
      return absl::DeadlineExceededError("it was not serving after " +
                                         absl::FormatDuration(timeout));
    }
    pollfd readable = {.fd = stdout_, .events = POLLIN, .revents = 0};
    if (poll(&readable, 1, static_cast<int>(left_ms)) <= 0) continue;
    char buffer[1024];
    const ssize_t size = read(stdout_, buffer, sizeof buffer);
    if (size == 0) return absl::UnavailableError("it exited");
    if (size > 0) tail.append(buffer, static_cast<size_t>(size));
  }
  return absl::OkStatus();
}

DaemonProcess::~DaemonProcess() {
  // If the application has reaped the daemon, its pid may belong to another process by now.
  if (pid_ > 0 && waitpid(pid_, nullptr, WNOHANG) == 0) {
    kill(pid_, SIGKILL);  // the store is discarded, so there is nothing to shut down
    while (waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) {
    }
  }
  if (stdin_ >= 0) close(stdin_);
  if (stdout_ >= 0) close(stdout_);
  std::error_code ignored;
  std::filesystem::remove_all(folder_, ignored);
}

}  // namespace holdfast::client
