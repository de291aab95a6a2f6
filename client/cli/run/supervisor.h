// SPDX-License-Identifier: Apache-2.0
//
// Runs a command under a hold, and sees to it that nothing that the command
// started is left when the hold's validity ends. Whenever it wakes, it looks at
// the hold first: a process that was stopped for a while has no other way to
// know.
//
// Threading: the main thread only. The session wakes it through `wake`.
#pragma once

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "client/cli/common/options.h"
#include "client/cli/common/report.h"
#include "client/cli/process/guard.h"
#include "client/cli/process/signals.h"
#include "client/cli/run/nesting.h"
#include "client/cli/run/stop_plan.h"
#include "client/lib/boot_timer.h"
#include "client/lib/session.h"

namespace holdfast::cli {

class Supervisor {
 public:
  // How a run of the command ended.
  struct Outcome {
    int exit_code = 0;
    bool started = false;      // otherwise it cannot be run
    bool lost = false;         // the hold was over, or about to be, before the command was
    bool interrupted = false;  // a signal asked to end it
    bool by_ctrl_c = false;  // it ended of an INT; where it had the terminal, nobody else got that
    bool had_terminal = false;
  };

  struct Parts {
    const RunOptions* options;
    const Report* report;
    Signals* signals;
    client::Session* session;
    client::BootTimer* wake;
    Guard* guard;  // of the command to be run
  };

  // What `parts` points to must outlive the supervisor.
  // `holds`: at least one; the end of one is the end of all.
  Supervisor(const Parts& parts, std::vector<v1::Grant> holds);

  Outcome RunOnce();

 private:
  // Whether the command runs now.
  Guard::News AwaitBeginning() const;
  // Starts to stop the command, or goes on with it, if that is due.
  void MindHold(BootTime now);
  // Until when the hold may be relied on, as far as is known: for the guard, too.
  void NoteValidity();
  void BeginToStop(BootTime now, const StopTimes& plan, const std::string& why);
  void GoOnStopping(BootTime now);
  // Of a command that a signal has ended: it left nothing running on purpose, it was broken off.
  void EndTheRest(BootTime now);
  // The first hold that is lost, or whose time is over first.
  const v1::Grant& Weakest() const;
  std::string WhyLost(const std::optional<client::Loss>& loss) const;
  void TakeSignals();
  void TakeNews();
  // Ctrl-Z.
  void OnContinued();
  void OnStopped();
  void OnGuardGone();
  void SignalGroup(int signal) const;
  bool IsOver(BootTime now) const;
  BootTime NextWake() const;
  // Of what cannot be ended: to say any earlier that all has stopped would give the key on.
  BootTime GiveUpAt() const;
  // When a hold that nobody declares lost has to be given up.
  BootTime StopAt() const;
  void Wait(BootTime until);

  const Parts p_;
  const std::vector<v1::Grant> holds_;
  const absl::Duration span_;
  const MachineClock clock_;
  pid_t command_ = 0;
  bool has_terminal_ = false;
  bool ended_ = false;
  bool broken_off_ = false;  // ended by a signal
  bool none_left_ = false;   // of all that the command started
  Outcome outcome_;

  BootTime valid_until_;  // as last known while it was held
  StopTimes plan_;
  bool stopping_ = false;
  bool term_sent_ = false;
  bool kill_sent_ = false;
  bool said_lost_ = false;
};

}  // namespace holdfast::cli
