// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <functional>
#include <stop_token>
#include <thread>

#include "client/cli/process/signals.h"
#include "client/lib/boot_timer.h"

namespace holdfast::cli {

// Runs blocking work on a thread of its own, so that a signal can end the wait for it. The
// destructor requests a stop and waits. For the main thread.
class BackgroundTask {
 public:
  explicit BackgroundTask(std::function<void(const std::stop_token&)> work);

  // Waits until the work is done, the deadline passes, or a signal arrives that would have ended
  // this process. Returns that signal, or 0. Without `signals`, they stay pending.
  int Wait(Signals* signals, BootTime deadline = BootTime::Infinite());
  bool done() const { return done_; }
  void RequestStop() { thread_.request_stop(); }

 private:
  client::BootTimer wake_;
  std::atomic<bool> done_ = false;
  std::jthread thread_;
};

}  // namespace holdfast::cli
