// SPDX-License-Identifier: Apache-2.0
//
// run: take the lock, run the command under it, give the lock back.
#include <sys/prctl.h>

#include <csignal>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/report.h"
#include "client/cli/process/child.h"
#include "client/cli/process/signals.h"
#include "client/cli/run/nesting.h"
#include "client/cli/run/supervisor.h"
#include "client/cli/run/take_lock.h"
#include "client/lib/session.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

using client::Session;

// Runs the command as often as it may be run. Answers the exit code, and whether the lock was lost.
Supervisor::Outcome RunUnderLock(Supervisor& supervisor, const RunOptions& options,
                                 const Report& report) {
  Supervisor::Outcome outcome;
  for (int retries = 0;; ++retries) {
    outcome = supervisor.RunOnce();
    const bool may_retry = outcome.started && outcome.exit_code != 0 && !outcome.lost &&
                           !outcome.interrupted && retries < options.retry;
    if (!may_retry) return outcome;
    report.Note("retry",
                absl::StrCat("the command failed with ", outcome.exit_code, "; running it again (",
                             retries + 1, " of ", options.retry, ")"));
  }
}

// Gives the hold back. Answers whether it was still there.
bool GiveBack(Session& session, const std::string& hold_id, bool lost, const Report& report) {
  const auto loss = session.LossOf(hold_id);
  if (loss.has_value() && loss->told) session.LostAck(hold_id).IgnoreError();
  // Where the daemon fell silent there is nobody to give it back to but by ending the session; that
  // also gives back the others of several.
  if (loss.has_value() || lost) return false;
  const auto released = session.Release(hold_id);
  if (released.ok()) return true;
  const Reason reason = ReasonOf(released.status());
  if (reason == Reason::kCommandForgotten) return true;  // the daemon was away, and had done it
  if (reason == Reason::kNotOwner || reason == Reason::kLeaseExpired) return false;
  report.Note("not_released",
              absl::StrCat("could not release the lock (", released.status().message(),
                           "); it expires with its lease"));
  return true;
}

// A shell's script ends of Ctrl-C only where the shell gets it, too, and its command died of it.
[[noreturn]] void EndOfCtrlC(std::unique_ptr<Session> session, bool had_terminal) {
  session.reset();
  if (had_terminal) kill(0, SIGINT);
  DieOf(SIGINT);
}

}  // namespace

int Execute(const GlobalOptions& global, const RunOptions& options) {
  const Report report(global);
  // Not behind the lock: --at-least would keep that from whoever corrects the mistake.
  if (const int why = WhyNotThere(options.command[0]); why != 0) {
    return report.CannotRun(options.command[0], why);
  }
  Signals signals;  // before anything starts a thread
  // Should the guard be killed, what it guarded is this process's.
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  client::BootTimer wake;
  Attempt attempt = TakeLockOrDie(global, options, signals, &wake);
  if (!attempt.answer.ok()) return report.Failure(attempt.answer.status());
  const std::vector<v1::Grant>& grants = attempt.answer->grants;
  if (grants.empty()) {
    report.Busy(attempt.answer->busy_key, attempt.answer->refusal);
    return options.conflict_exit_code;
  }

  std::vector<LockAround> locks;
  locks.reserve(grants.size());
  for (const v1::Grant& grant : grants) {
    locks.push_back({grant.key(), grant.owner(), grant.hold_id(), grant.fencing_token()});
  }
  const bool kills = options.on_lost != OnLost::kContinue;
  auto started = Guard::Start({.command = options.command,
                               .environment = EnvironmentInside(CurrentEnvironment(), locks),
                               .signal_mask = signals.original_mask(),
                               .dies_with_parent = kills},
                              kills);
  if (!started.ok()) return report.Failure(started.status());
  std::optional<Guard> guard(*std::move(started));
  Supervisor supervisor({.options = &options,
                         .report = &report,
                         .signals = &signals,
                         .session = attempt.session.get(),
                         .wake = &wake,
                         .guard = &*guard},
                        grants);
  const Supervisor::Outcome outcome = RunUnderLock(supervisor, options, report);
  guard.reset();
  bool all_there = true;
  for (const v1::Grant& grant : grants) {
    if (GiveBack(*attempt.session, grant.hold_id(), outcome.lost, report)) continue;
    all_there = false;
    if (outcome.lost || options.on_lost == OnLost::kContinue) continue;
    report.Note("lost",
                absl::StrCat("the lock ", grant.key(), " was lost before the command ended"));
  }
  const bool lost = options.on_lost != OnLost::kContinue && (outcome.lost || !all_there);
  if (lost) return kExitLost;
  if (outcome.by_ctrl_c) EndOfCtrlC(std::move(attempt.session), outcome.had_terminal);
  return outcome.exit_code;
}

}  // namespace holdfast::cli
