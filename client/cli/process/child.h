// SPDX-License-Identifier: Apache-2.0
//
// A command in a process group of its own, which its id names, too.
//
// Threading: made anywhere; Start is safe after a fork of a process with
// threads. The command may be told to die with the thread that started it.
#pragma once

#include <signal.h>
#include <sys/types.h>

#include <string>
#include <vector>

namespace holdfast::cli {

struct ChildOptions {
  std::vector<std::string> command;      // looked up in PATH; not empty
  std::vector<std::string> environment;  // all of it, as NAME=value
  sigset_t signal_mask;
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

  // As often as wanted. The process's id; 0: there is no such command, or it cannot be run, for the
  // reason `*error` (errno).
  pid_t Start(bool lend_terminal, int* error) const;

 private:
  // What the new process does.
  [[noreturn]] void Become(pid_t parent, bool lend_terminal, int error_fd) const;

  const ChildOptions options_;
  std::vector<char*> argv_;  // into options_
  std::vector<char*> envp_;
};

// Its exit code as a shell has it; `status` as of waitpid.
int ExitCodeOf(int status);

}  // namespace holdfast::cli
