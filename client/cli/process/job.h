// SPDX-License-Identifier: Apache-2.0
//
// The processes of one run of the command, and which of them gets which signal. A process that was
// asked to stop is not asked again, and neither are those that it starts in order to clean up.
//
// Threading: the main thread only.
#pragma once

#include <set>
#include <utility>
#include <vector>

#include "client/cli/process/descendants.h"
#include "client/cli/process/guard.h"
#include "client/cli/process/witness.h"

namespace holdfast::cli {

class Job {
 public:
  explicit Job(Guard* guard) : guard_(*guard) {}

  // Parents come first. Daemons are the processes in another session.
  std::vector<Process> Processes(bool with_daemons = true) const;

  // Passes a signal on to those that lack it: USR1 and USR2 to the command, and the others to its
  // process group or, once it has ended, to all that remain.
  void Forward(const Witness::Verdict& verdict);
  // Sends TERM to those that are not stopping yet.
  void AskToStop(const std::vector<Process>& processes);
  void Signal(const std::vector<Process>& processes, int signal);

 private:
  void Signal(const Process& process, int signal);

  Guard& guard_;
  std::set<std::pair<pid_t, long long>> stopping_;  // with their start times
};

}  // namespace holdfast::cli
