// SPDX-License-Identifier: Apache-2.0
//
// The command to run, prepared so that Exec is safe after a fork of a process with threads.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>
#include "client/cli/process/signals.h"

namespace holdfast::cli {

struct ChildOptions {
  std::vector<std::string> command;      // looked up in PATH; not empty
  std::vector<std::string> environment;  // all of it, as NAME=value
  const Signals* signals = nullptr;
  bool dies_with_parent = true;
};

// Why there is no such program to be run, ENOENT or EACCES; 0: there may be one. Looks where Child
// would.
int WhyNotThere(const std::string& program);

class Child {
 public:
  explicit Child(ChildOptions options);
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;

  // In a process that `parent` has just forked: waits for a byte from `gate_fd`, and becomes the
  // command. Exits if the gate is closed instead. Returns errno if the command cannot be run.
  int Exec(pid_t parent, int gate_fd) const;

 private:
  const ChildOptions options_;
  std::vector<char*> argv_;  // into options_
  std::vector<char*> envp_;
};

// Its exit code as a shell has it; `status` as of waitpid.
int ExitCodeOf(int status);

}  // namespace holdfast::cli
