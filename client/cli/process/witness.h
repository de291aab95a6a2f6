// SPDX-License-Identifier: Apache-2.0
//
// Finds out whether a signal was sent to this process alone, or to its whole process group, as by a
// terminal, `kill %1`, `timeout` or systemd. In that case the command has it already, and many
// programs take a second one as an order to abort. The kernel does not report a signal's target, so
// an idle process in the same group checks whether it got the signal too.
//
// Threading: the main thread only.
#pragma once

#include <deque>
#include <optional>

#include "client/cli/process/signals.h"
#include "src/base/clock.h"

namespace holdfast::cli {

class Witness {
 public:
  struct Verdict {
    int signal = 0;
    bool reached_group = false;
  };

  // Forks. Create it after Signals and before any connection. If its process is missing, every
  // signal counts as sent to this process alone.
  Witness();
  ~Witness();
  Witness(const Witness&) = delete;
  Witness& operator=(const Witness&) = delete;

  // The verdict takes up to a quarter of a second. In a flood, repeated signals are merged.
  void Ask(const ReceivedSignal& signal, BootTime now);
  bool has_questions() const { return !asked_.empty(); }

  // Readable when Take has work.
  int fd() const { return fd_; }
  std::optional<Verdict> Take();

 private:
  pid_t pid_ = -1;
  int fd_ = -1;
  std::deque<int> asked_;
};

}  // namespace holdfast::cli
