// SPDX-License-Identifier: Apache-2.0
//
// What the guard does in its own process (guard.h). After a fork of a process
// with threads only what is safe in a signal handler may be called.
#pragma once

#include <atomic>

#include "client/cli/process/child.h"
#include "client/cli/process/descendants.h"
#include "client/lib/boot_timer.h"
#include "src/base/clock.h"

namespace holdfast::cli {

// In memory that both processes share, so that a deadline counts at once and without waking
// anybody.
struct GuardDeadline {
  std::atomic<int64_t> kill_at_ns{BootTime::Infinite().nanos()};
};

// From the command line.
struct GuardOrder {
  enum class Kind { kLook, kSignal, kDismissed };
  Kind kind = Kind::kLook;
  pid_t pid = 0;
  int signal = 0;
};

// To the command line.
struct GuardNews {
  enum class Kind {
    kForked,     // `value`: the command's process
    kCannotRun,  // `value`: errno
    kDeadline,   // it has passed, and the job is being killed
    kEnded,      // the command; `value`: as of waitpid
    kNoneLeft,   // of all that it started, by now
  };
  Kind kind = Kind::kForked;
  int value = 0;
};

class GuardDuty {
 public:
  GuardDuty(bool kills, GuardDeadline* deadline, int orders_fd, int news_fd);
  // Until it is dismissed, or the command line is gone and the last duty done.
  [[noreturn]] void Do(const Child& command, int gate_fd);

 private:
  BootTime KillAt() const { return BootTime::FromNanos(deadline_->kill_at_ns); }
  void Wait();
  void TakeOrder();
  void Fork(const Child& command, int gate_fd);
  void KillAll(BootTime limit);
  [[noreturn]] void EndAlone();
  // Tells what has happened since the last time.
  void TellEnds(bool any_left);
  void Tell(GuardNews::Kind kind, int value = 0) const;

  const bool kills_;
  GuardDeadline* const deadline_;
  const int orders_fd_;
  const int news_fd_;
  const int ends_fd_;  // readable when a child has ended
  const MachineClock clock_;
  client::BootTimer timer_;
  Watched watched_;
  bool told_deadline_ = false;
  bool told_end_ = false;
  bool told_none_left_ = false;
  bool has_order_ = false;
};

}  // namespace holdfast::cli
