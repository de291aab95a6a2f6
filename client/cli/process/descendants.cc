// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/descendants.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include <map>

namespace holdfast::cli {
namespace {

// After so long without news it is looked again who lives.
constexpr timespec kQuiet = {.tv_sec = 0, .tv_nsec = 20'000'000};

// From /proc/<pid>/stat: "pid (name) state ...", with fields numbered as in proc(5).
Process Look(int proc, const char* pid) {
  char path[32];
  strcpy(stpcpy(path, pid), "/stat");
  const int file = openat(proc, path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return {};
  char text[1024];
  const ssize_t size = read(file, text, sizeof(text) - 1);
  close(file);
  if (size <= 0) return {};
  text[size] = 0;
  const char* const name_end = strrchr(text, ')');
  if (name_end == nullptr || strlen(name_end) < 5) return {};
  Process found;
  found.pid = static_cast<pid_t>(strtol(text, nullptr, 10));
  found.stopped = name_end[2] == 'T';
  found.runs = name_end[2] != 'Z' && name_end[2] != 'X';
  char* rest = const_cast<char*>(name_end) + 3;
  for (int field = 4; field <= 49; ++field) {
    const long long value = strtoll(rest, &rest, 10);
    if (field == 4) found.parent = static_cast<pid_t>(value);
    if (field == 5) found.group = static_cast<pid_t>(value);
    if (field == 6) found.session = static_cast<pid_t>(value);
    if (field == 20 && value > 1) found.runs = true;  // only its first thread has ended
    if (field == 22) found.started = value;
    if (field == 33) found.ignores_int = (value >> (SIGINT - 1) & 1) != 0;
    if (field == 34) found.catches_term = (value >> (SIGTERM - 1) & 1) != 0;
    if (field == 48) found.arguments_begin = static_cast<uintptr_t>(value);
    if (field == 49) found.arguments_end = static_cast<uintptr_t>(value);
  }
  return found;
}

Process Look(int proc, pid_t pid) {
  char text[16];
  char* digit = text + sizeof(text) - 1;
  *digit = 0;
  for (; pid > 0; pid /= 10) *--digit = static_cast<char>('0' + pid % 10);
  return Look(proc, digit);
}

// Most processes are older than `root`, and their parents need not be asked for.
// Returns 1 for a child, and 0 for no descendant.
int DepthBelow(int proc, Process process, pid_t root, long long root_started) {
  for (int depth = 1; process.parent > 0 && process.started >= root_started; ++depth) {
    if (process.parent == root) return depth;
    process = Look(proc, process.parent);
  }
  return 0;
}

template <typename Visitor>
void VisitDescendants(pid_t root, Visitor visit) {
  const int proc = open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (proc < 0) return;
  const long long root_started = Look(proc, root).started;
  alignas(dirent64) char entries[8192];
  ssize_t size = 0;
  while ((size = syscall(SYS_getdents64, proc, entries, sizeof(entries))) > 0) {
    for (ssize_t at = 0; at < size;) {
      const auto* const entry = reinterpret_cast<const dirent64*>(entries + at);
      at += entry->d_reclen;
      const bool is_pid = entry->d_name[0] >= '1' && entry->d_name[0] <= '9';
      if (!is_pid || strlen(entry->d_name) >= 16) continue;
      const Process process = Look(proc, entry->d_name);
      if (!process.runs) continue;
      if (const int depth = DepthBelow(proc, process, root, root_started)) visit(process, depth);
    }
  }
  close(proc);
}

}  // namespace

Process OwnProcess() { return Look(AT_FDCWD, "/proc/self"); }

Process InitProcess() { return Look(AT_FDCWD, "/proc/1"); }

std::vector<ProcessId> ListAncestors() {
  std::vector<ProcessId> ancestors;
  const int proc = open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  for (Process process = Look(proc, getppid()); process.pid > 0;
       process = Look(proc, process.parent)) {
    ancestors.emplace_back(process.pid, process.started);
  }
  close(proc);
  return ancestors;
}

bool IsRunning(const ProcessId& id) {
  const int proc = open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const Process process = Look(proc, id.first);
  close(proc);
  return process.runs && process.started == id.second;
}

std::vector<Process> ListDescendants(pid_t root) {
  std::multimap<int, Process> by_depth;
  VisitDescendants(root, [&](const Process& one, int depth) { by_depth.emplace(depth, one); });
  std::vector<Process> processes;
  for (const auto& [depth, process] : by_depth) processes.push_back(process);
  return processes;
}

bool ReapChildren(Watched& watched) {
  int status = 0;
  pid_t pid = 0;
  while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
    if (pid != watched.pid) continue;
    watched.ended = true;
    watched.status = status;
  }
  return pid == 0;
}

bool EndDescendants(BootTime limit, const Clock& clock, Watched& watched) {
  sigset_t child;
  sigemptyset(&child);
  sigaddset(&child, SIGCHLD);
  if (watched.pid > 0 && !watched.ended)
    kill(watched.pid, SIGKILL);  // at once, and also where there is no /proc
  for (;;) {
    VisitDescendants(getpid(), [](const Process& one, int) { kill(one.pid, SIGKILL); });
    // Whoever lives on after all the ends that come of it was started meanwhile, or takes its time.
    do {
      if (!ReapChildren(watched)) return true;
      if (clock.Now() >= limit) return false;
    } while (sigtimedwait(&child, nullptr, &kQuiet) == SIGCHLD);
  }
}

}  // namespace holdfast::cli
