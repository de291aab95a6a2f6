// SPDX-License-Identifier: Apache-2.0
#include "tests/support/server_process.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <utility>

#include "src/base/clock.h"

#include "tests/support/current_test.h"

namespace holdfast::testing {
namespace {

// The log is named after the running test, because many tests start servers of their own.
std::string LogOf(const std::filesystem::path& folder) {
  const char* logs = getenv("HOLDFAST_TEST_LOGS");
  if (logs == nullptr) return folder / "log";
  std::string name = current_test_name.load();
  std::ranges::replace(name, '/', '-');
  return std::filesystem::path(logs) / (name + "." + folder.filename().string() + ".log");
}

}  // namespace

ServerProcess::ServerProcess(const char* parent) {
  if (parent == nullptr) parent = getenv("TMPDIR");
  folder_ = std::string(parent != nullptr ? parent : "/tmp") + "/holdfast-test-XXXXXX";
  if (mkdtemp(folder_.data()) != nullptr) return;
  std::perror(folder_.c_str());
  std::abort();
}

ServerProcess::~ServerProcess() {
  Kill();
  std::error_code ignored;
  std::filesystem::remove_all(folder_, ignored);
}

bool ServerProcess::Start(std::vector<std::string> command) {
  // A test that crashes runs no destructor. The kernel sends this signal when the starting thread
  // ends, so only the main thread can ask for it.
  if (syscall(SYS_gettid) == getpid()) {
    command.insert(command.begin(), {"setpriv", "--pdeathsig=KILL", "--"});
  }
  pid_ = Spawn(std::move(command));
  return runs();
}

bool ServerProcess::RunTool(std::vector<std::string> command) const {
  const pid_t pid = Spawn(std::move(command));
  int status = 1;
  return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

void ServerProcess::Signal(int number) const {
  if (!runs()) return;
  kill(pid_, number);
  // On a busy machine, a server's threads can keep responding for a while after kill() returns.
  siginfo_t info;
  if (number == SIGSTOP)
    waitid(P_PID, static_cast<id_t>(pid_), &info, WSTOPPED | WEXITED | WNOWAIT);
}

void ServerProcess::Kill(int signal) {
  Signal(signal);
  if (runs()) waitpid(std::exchange(pid_, -1), nullptr, 0);
}

pid_t ServerProcess::Spawn(std::vector<std::string> command) const {
  // The release build has glibc 2.28, whose posix_spawn cannot change the folder.
  command.insert(command.begin(), {"env", "-C", folder_});
  std::vector<char*> argv(command.size() + 1);
  for (size_t i = 0; i < command.size(); ++i) argv[i] = command[i].data();
  const std::string log = LogOf(folder_);
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_addopen(&files, 1, log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
  posix_spawn_file_actions_adddup2(&files, 1, 2);
  pid_t pid = -1;
  const int error = posix_spawnp(&pid, argv[0], &files, nullptr, argv.data(), environ);
  posix_spawn_file_actions_destroy(&files);
  return error == 0 ? pid : -1;
}

bool PollUntil(const std::function<bool()>& done, absl::Duration limit, int interval_ms) {
  const MachineClock clock;
  const BootTime end = clock.Now() + limit;
  while (!done()) {
    if (clock.Now() > end) return false;
    poll(nullptr, 0, interval_ms);
  }
  return true;
}

}  // namespace holdfast::testing
