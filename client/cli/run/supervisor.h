// SPDX-License-Identifier: Apache-2.0
//
// Supervises one run of the command. It returns only when the lock may be released, and leaves no
// process running when the lock's validity ends. Whenever it wakes it checks the lock first,
// because this process may have been stopped meanwhile.
//
// Threading: the main thread only. The session wakes it through `wake`.
#pragma once

#include <optional>
#include <string>

#include "client/cli/common/options.h"
#include "client/cli/common/report.h"
#include "client/cli/process/job.h"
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
    bool by_ctrl_c = false;    // it died of INT, or exited with 130 after an INT from the terminal
  };

  struct Parts {
    const RunOptions* options;
    const Report* report;
    Signals* signals;
    Witness* witness;
    client::Session* session;
    client::BootTimer* wake;
  };

  // The guard and what `parts` points to must outlive the supervisor.
  // `holds`: at least one; the end of one is the end of all.
  Supervisor(const Parts& parts, std::vector<v1::Grant> holds, Guard* guard, bool is_last_attempt);

  // Call it once.
  Outcome Run();

 private:
  void StartCommand();
  void NoteSignal(const ReceivedSignal& signal, BootTime now);
  void TakeSignals(BootTime now);
  // While the lock is valid: applies --kill-after, and stops what an unsuccessful command has left.
  // Returns whether the job is over.
  bool WindDown(BootTime now);
  Outcome Finish();

  // Starts to stop the command, or goes on with it, if that is due.
  void MindHold(BootTime now);
  // Until when the hold may be relied on, as far as is known: for the guard, too.
  void NoteValidity();
  void BeginToStop(BootTime now, const StopTimes& plan, const std::string& why);
  void KillIfDue(BootTime now);
  // Names the first process that belongs to another user, as under sudo.
  void ReportUnkillable() const;
  // The first hold that is lost, or whose time is over first.
  const v1::Grant& Weakest() const;
  // Of what cannot be ended: to say any earlier that all has stopped would give the key on.
  BootTime GiveUpAt() const;
  // When a hold that nobody declares lost has to be given up.
  BootTime StopAt() const;

  BootTime NextWake(BootTime now) const;
  void Wait(BootTime until);

  const Parts p_;
  const std::vector<v1::Grant> holds_;
  const absl::Duration span_;
  const bool is_last_attempt_;
  const MachineClock clock_;
  Guard& guard_;
  Job job_;
  Outcome outcome_;

  bool had_ctrl_c_ = false;
  bool said_waiting_ = false;
  bool said_killing_ = false;
  BootTime ended_at_ = BootTime::Infinite();
  BootTime asked_to_stop_at_ = BootTime::Infinite();  // --kill-after counts from here

  BootTime valid_until_;  // as last known while it was held
  StopTimes plan_;
  bool stopping_ = false;  // because the lock is lost
  bool kill_sent_ = false;
};

}  // namespace holdfast::cli
