// SPDX-License-Identifier: Apache-2.0
//
// What the guard does in its own process (guard.h). After a fork of a process
// with threads only what is safe in a signal handler may be called.
#pragma once

#include <atomic>

#include "client/cli/process/child.h"
#include "client/cli/process/descendants.h"
#include "client/cli/process/guard.h"
#include "client/lib/boot_timer.h"
#include "src/base/clock.h"

namespace holdfast::cli {

// In memory that both processes share, so that a deadline counts at once and without waking
// anybody.
struct GuardDeadline {
  std::atomic<int64_t> kill_at_ns{BootTime::Infinite().nanos()};
};

// A byte each, from the command line.
enum class GuardOrder : char { kRun = 'r', kRunWithTerminal = 't', kLook = 'l', kDismissed = 'x' };

class GuardDuty {
 public:
  GuardDuty(const Child& command, bool kills, GuardDeadline* deadline, int orders_fd, int news_fd);
  // Until it is dismissed, or the command line is gone and the last duty done.
  [[noreturn]] void Do();

 private:
  BootTime KillAt() const { return BootTime::FromNanos(deadline_->kill_at_ns); }
  void Wait();
  void TakeOrder();
  void Run(bool lend_terminal);
  void KillAll(BootTime limit);
  [[noreturn]] void EndAlone();
  // Tells what has happened since the last time.
  void TellEnds(bool any_left);
  void Tell(Guard::News::Kind kind, int value = 0) const;

  const Child& command_;
  const bool kills_;
  GuardDeadline* const deadline_;
  const int orders_fd_;
  const int news_fd_;
  const int ends_fd_;  // readable when a child has ended
  const MachineClock clock_;
  client::BootTimer timer_;
  Watched watched_;
  bool told_end_ = true;
  bool told_none_left_ = true;
  bool has_order_ = false;
};

}  // namespace holdfast::cli
