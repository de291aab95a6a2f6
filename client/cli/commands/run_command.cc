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
Supervisor::Outcome RunUnderLock(const Supervisor::Parts& parts,
                                 const std::vector<v1::Grant>& grants) {
  const RunOptions& options = *parts.options;
  const Report& report = *parts.report;
  std::vector<LockAround> locks;
  locks.reserve(grants.size());
  for (const v1::Grant& grant : grants) {
    locks.push_back({grant.key(), grant.owner(), grant.hold_id(), grant.fencing_token()});
  }
  for (int retries = 0;; ++retries) {
    auto guard = Guard::Start({.command = options.command,
                               .environment = EnvironmentInside(CurrentEnvironment(), locks),
                               .signals = parts.signals,
                               .dies_with_parent = options.on_lost != OnLost::kContinue});
    if (!guard.ok()) return {.exit_code = report.Failure(guard.status())};
    const auto outcome = Supervisor(parts, grants, &*guard, retries == options.retry).Run();
    const bool may_retry = outcome.started && outcome.exit_code != 0 && !outcome.lost &&
                           !outcome.interrupted && retries < options.retry;
    if (!may_retry) return outcome;
    report.Progress(
        "retry", absl::StrCat("the command failed with ", outcome.exit_code, "; running it again (",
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

// Returns the exit code, or minus the signal of which this process should die.
int LockAndRun(const GlobalOptions& global, const RunOptions& options, Signals& signals) {
  Witness witness;
  ErrorStream errors;
  const Report report(global, &errors, options.quiet);
  client::BootTimer wake;
  Attempt attempt = TakeLockOrDie(global, options, report, signals, &wake);
  if (!attempt.answer.ok()) return report.Failure(attempt.answer.status());
  const std::vector<v1::Grant>& grants = attempt.answer->grants;
  if (grants.empty()) {
    report.Busy(attempt.answer->busy_key, attempt.answer->refusal);
    return options.conflict_exit_code;
  }
  const Supervisor::Outcome outcome = RunUnderLock({.options = &options,
                                                    .report = &report,
                                                    .signals = &signals,
                                                    .witness = &witness,
                                                    .session = attempt.session.get(),
                                                    .wake = &wake},
                                                   grants);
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
  // After Ctrl-C, bash ends a script only if its current command has died of the signal.
  return outcome.by_ctrl_c ? -SIGINT : outcome.exit_code;
}

}  // namespace

int Execute(const GlobalOptions& global, const RunOptions& options) {
  // Not behind the lock: --at-least would keep that from whoever corrects the mistake.
  if (const int why = WhyNotThere(options.command[0]); why != 0) {
    return Report(global).CannotRun(options.command[0], why);
  }
  Signals signals;  // before anything starts a thread
  // Should the guard be killed, what it guarded is this process's.
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  const int result = LockAndRun(global, options, signals);
  if (result < 0) DieOf(-result);
  return result;
}

}  // namespace holdfast::cli
