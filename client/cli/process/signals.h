// SPDX-License-Identifier: Apache-2.0
//
// Signals as something that poll() waits for. They are blocked for the whole
// process, so the object must be made before any other thread is started.
#pragma once

#include <signal.h>

#include <initializer_list>
#include <optional>

namespace holdfast::cli {

struct ReceivedSignal {
  int number = 0;
  pid_t sender = 0;
  bool from_terminal = false;
  bool ignored = false;  // this process was started to ignore it, as under nohup
};

class Signals {
 public:
  // Takes TERM, INT, HUP, QUIT, USR1 and USR2, and defers TSTP. CHLD and PIPE are blocked.
  Signals();
  ~Signals();
  Signals(const Signals&) = delete;
  Signals& operator=(const Signals&) = delete;

  int fd() const { return fd_; }
  // The next one that came; nullopt: none.
  std::optional<ReceivedSignal> Take();

  // Readable while a TSTP is pending. Suspend lets it act, unless a CONT has cancelled it since.
  int suspend_fd() const { return suspend_fd_; }
  static void Suspend();

  // Restores the mask and the dispositions with which this process started. Async-signal-safe.
  void Restore() const;

 private:
  sigset_t original_mask_;
  sigset_t ignored_;
  int fd_;
  int suspend_fd_;
};

sigset_t SignalSetOf(int signal);

// Also discards those that are pending.
void IgnoreSignals(std::initializer_list<int> signals);

// Ends this process as the signal would have.
[[noreturn]] void DieOf(int signal);

}  // namespace holdfast::cli
