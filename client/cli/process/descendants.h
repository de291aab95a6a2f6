// SPDX-License-Identifier: Apache-2.0
//
// All processes that were started below one, in whatever process group or
// session they are now: `timeout`, `setsid` and shells with job control make
// groups of their own. That one must be a subreaper (PR_SET_CHILD_SUBREAPER):
// then those whose parents have ended become its children, and none gets lost.
//
// Not found: what others start on request (at, cron, systemd-run, a container's
// daemon, ssh). Found but not killed: processes of another user (sudo).
//
// Those that return no vector are safe after a fork of a process with threads. SIGCHLD must be
// blocked.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <utility>
#include <vector>
#include "src/base/clock.h"

namespace holdfast::cli {

struct Process {
  pid_t pid = 0;
  pid_t parent = 0;
  pid_t group = 0;
  pid_t session = 0;
  long long started = 0;  // ticks since the machine booted
  bool runs = false;
  bool stopped = false;
  bool ignores_int = false;
  bool catches_term = false;
  uintptr_t arguments_begin = 0;  // addresses in its memory
  uintptr_t arguments_end = 0;
};

Process OwnProcess();
Process InitProcess();  // pid 1

// A pid and Process::started, which together are never reused.
using ProcessId = std::pair<pid_t, long long>;
// This process's parent, its parent, and so on.
std::vector<ProcessId> ListAncestors();
bool IsRunning(const ProcessId& id);

// All that live below `root`, each after its parent.
std::vector<Process> ListDescendants(pid_t root);

// One child of this process, whose end shall not be missed.
struct Watched {
  pid_t pid = 0;
  bool ended = false;
  int status = 0;  // as of waitpid
};

// Takes note of all children of this process that have ended. Answers whether there are any left.
bool ReapChildren(Watched& watched);

// Kills `watched` and all that live below this process, and returns when they are
// gone, which takes a moment each (SIGKILL is only noted when kill() returns); or at `limit`.
// Answers whether they are.
bool EndDescendants(BootTime limit, const Clock& clock, Watched& watched);

}  // namespace holdfast::cli
