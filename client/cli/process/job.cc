// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/job.h"

#include <unistd.h>

#include <algorithm>

namespace holdfast::cli {

std::vector<Process> Job::Processes(bool with_daemons) const {
  std::vector<Process> all = ListDescendants(guard_.pid());
  const pid_t command = guard_.command();
  // /proc may be missing, or hide it.
  if (!guard_.status().has_value() && std::ranges::count(all, command, &Process::pid) == 0) {
    all.insert(all.begin(), {.pid = command, .group = getpgid(command)});
  }
  const pid_t session = getsid(0);
  if (!with_daemons) std::erase_if(all, [&](const Process& one) { return one.session != session; });
  return all;
}

void Job::Forward(const Witness::Verdict& verdict) {
  const int signal = verdict.signal;
  const bool command_only = signal == SIGUSR1 || signal == SIGUSR2;
  const pid_t command_group = getpgid(guard_.command());
  for (const Process& process : Processes()) {
    const bool has_it = verdict.reached_group && process.group == getpgrp();
    const bool is_target = command_only
                               ? process.pid == guard_.command()
                               : guard_.status().has_value() || process.group == command_group;
    if (is_target && !has_it) Signal(process, signal);
    // A shell's background jobs ignore INT, and many programs take HUP as an order to reload.
    const bool stops = signal == SIGTERM || (signal == SIGINT && !process.ignores_int);
    if (stops && (is_target || has_it)) stopping_.emplace(process.pid, process.started);
  }
}

void Job::AskToStop(const std::vector<Process>& processes) {
  std::set<pid_t> spared;
  for (const Process& process : processes) {
    if (spared.contains(process.parent) ||
        !stopping_.emplace(process.pid, process.started).second) {
      spared.insert(process.pid);
    } else {
      Signal(process, SIGTERM);
    }
  }
}

void Job::Signal(const std::vector<Process>& processes, int signal) {
  for (const Process& process : processes) Signal(process, signal);
}

void Job::Signal(const Process& process, int signal) {
  guard_.Signal(process.pid, signal);
  if (process.stopped) guard_.Signal(process.pid, SIGCONT);  // or it could not handle the signal
}

}  // namespace holdfast::cli
