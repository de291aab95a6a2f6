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
enum class GuardOrder : char;

class Guard {
 public:
  struct News {
    enum class Kind {
      kStarted,    // `value`: the command's process, which also names its group
      kCannotRun,  // `value`: errno
      kStopped,    // the command, from the terminal
      kEnded,      // the command; `value`: as of waitpid
      kNoneLeft,   // of all that it started, by now
      kGone,       // the guard was killed: what it guarded is below this process now
    };
    Kind kind = Kind::kGone;
    int value = 0;
  };

  // Forks. Call it when the lock is held. `kills`: otherwise it only runs the command.
  static absl::StatusOr<Guard> Start(ChildOptions command, bool kills);
  Guard(Guard&& other) noexcept;
  Guard& operator=(Guard&&) = delete;
  // Dismisses the guard. What the command left behind lives on.
  ~Guard();

  // Runs the command, once more maybe. Its first news is whether it runs.
  void Run(bool lend_terminal);
  // Kill everything at that time, unless told another time before. Infinite: no more, whatever
  // happens.
  void SetDeadline(BootTime kill_at);
  // Kill everything now.
  void Kill(BootTime now);

  // Readable when there is news.
  int fd() const { return news_fd_; }
  // nullopt: none by now.
  std::optional<News> Take();
  // Waits for it.
  News Await();

  pid_t pid() const { return pid_; }

 private:
  Guard(GuardDeadline* deadline, int orders_fd, int news_fd, pid_t pid);
  void Order(GuardOrder order);

  GuardDeadline* deadline_;
  int orders_fd_;
  int news_fd_;
  pid_t pid_;
};

}  // namespace holdfast::cli
