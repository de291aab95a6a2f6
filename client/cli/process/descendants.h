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
// Calls only what is safe after a fork of a process with threads. SIGCHLD must
// be blocked.
#pragma once

#include <sys/types.h>

#include "src/base/clock.h"

namespace holdfast::cli {

// Signals all that live below `root`, but for the members of the process group `except`.
void SignalDescendants(pid_t root, int signal, pid_t except = 0);

// One child of this process, whose end shall not be missed.
struct Watched {
  pid_t pid = 0;
  bool stopped = false;  // by the terminal, since this was last set to false
  bool ended = false;
  int status = 0;  // as of waitpid
};

// Takes note of all children of this process that have ended. Answers whether there are any left.
bool ReapChildren(Watched& watched);

// Kills the group of `watched` and all that live below this process, and returns when they are
// gone, which takes a moment each (SIGKILL is only noted when kill() returns); or at `limit`.
// Answers whether they are.
bool EndDescendants(BootTime limit, const Clock& clock, Watched& watched);

}  // namespace holdfast::cli
