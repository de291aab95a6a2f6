// SPDX-License-Identifier: Apache-2.0
//
// A small process between the command line and its command. It is the parent
// of the command, and of all whose parents ended before them, so it finds
// everything that the command started (descendants.h). It kills all of that
// when it is told to, and when the command line cannot tell it any more:
// because it was killed itself, or is stopped (SIGSTOP, a debugger) while the
// lock's validity runs out. So nothing works on under a lock that its holder no
// longer keeps.
//
// The command stays in the caller's process group and session. The guard moves to a session of its
// own, where it survives a signal to that group and has no effect on job control.
//
// It inherits the connection to the daemon. When the command line is killed,
// the connection therefore closes, and the daemon frees the lock, only after
// all were killed and are gone. connection_keeper.h extends that to later connections.
//
// Threading: the main thread only.
#pragma once

#include <sys/types.h>

#include <optional>

#include "absl/status/statusor.h"
#include "client/cli/process/child.h"
#include "src/base/clock.h"

namespace holdfast::cli {

struct GuardDeadline;
struct GuardOrder;

class Guard {
 public:
  // Forks the guard and the command's process, which waits for OpenGate with its signals blocked.
  // Call it when the lock is held.
  static absl::StatusOr<Guard> Start(ChildOptions command);
  Guard(Guard&& other) noexcept;
  Guard& operator=(Guard&&) = delete;
  // Dismisses the guard. What the command left behind lives on.
  ~Guard();

  // Lets the command's process run the command, or exit without it.
  void OpenGate(bool run);
  // The guard sends it, because sudo does not pass on a signal from its own process group.
  void Signal(pid_t pid, int signal);
  // Kill everything at that time, unless told another time before. Infinite: no more, whatever
  // happens.
  void SetDeadline(BootTime kill_at);
  // Kill everything now.
  void Kill(BootTime now);

  // Readable when Update has work. If the guard was killed, Update takes its place: it kills the
  // job, or waits for a command that may outlive its parent.
  int fd() const { return s_.news_fd; }
  void Update();

  pid_t pid() const { return s_.pid; }
  pid_t command() const { return s_.command; }
  // As of waitpid, once the command has ended.
  std::optional<int> status() const { return s_.status; }
  // errno if the command could not be run.
  int exec_error() const { return s_.exec_error; }
  // Whether all that the command started have ended too.
  bool none_left() const { return s_.none_left; }
  bool reached_deadline() const { return s_.reached_deadline; }
  bool was_killed() const { return s_.was_killed; }

 private:
  struct State {
    GuardDeadline* deadline = nullptr;
    bool kills = true;
    int orders_fd = -1;
    int news_fd = -1;
    int gate_fd = -1;
    pid_t pid = 0;
    pid_t command = 0;
    std::optional<int> status = {};
    int exec_error = 0;
    bool none_left = false;
    bool reached_deadline = false;
    bool was_killed = false;
  };

  explicit Guard(const State& state) : s_(state) {}
  void Order(const GuardOrder& order);
  void AwaitNews();
  void TakeOver();

  State s_;
};

}  // namespace holdfast::cli
