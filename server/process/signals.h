// SPDX-License-Identifier: Apache-2.0
//
// SIGTERM, SIGINT and SIGHUP as calls on a thread of their own, where everything is allowed.
#pragma once

#include <functional>
#include <thread>

namespace holdfast::server {

class SignalThread {
 public:
  // Blocks the signals in this thread, and so in all that it starts from here on; SIGPIPE is
  // ignored. To be made before other threads. `on_stop` is called for the first SIGTERM or SIGINT;
  // a second one ends the process at once, with 128 + its number. `on_reload` is called for each
  // SIGHUP that somebody sends. One that the system sends means that the terminal is gone, and
  // counts as SIGTERM.
  SignalThread(std::function<void(int signal)> on_stop, std::function<void()> on_reload);
  // Waits for the thread, not for a signal.
  ~SignalThread();
  SignalThread(const SignalThread&) = delete;
  SignalThread& operator=(const SignalThread&) = delete;

 private:
  void Wait();

  const std::function<void(int)> on_stop_;
  const std::function<void()> on_reload_;
  std::thread thread_;
};

}  // namespace holdfast::server
